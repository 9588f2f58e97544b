#!/bin/bash
# Alerts, with a stand-in for sendmail and with the real curl. Two senders give one mail for a dead server, also if that is a sender.
# So do the loss of the leader and each recovery. A failed send shows in health, and is tried again. A URL stays a secret.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0195-alerts
mkdir "$work/mail"
cat > /run/bin/sendmail << END
#!/bin/sh
[ ! -e "$work/broken-\$(hostname)" ] || { echo "the relay refuses"; exit 75; }
cat > "$work/part.\$\$" && mv "$work/part.\$\$" "$work/mail/\$(hostname).\$\$"
END
chmod +x /run/bin/sendmail
mails() { grep -lzPr "(?s)$1" "$work/mail"; } # PATTERN
gets() { wait_for 60 mails "$1" || { tail -n 20 "$work"/mail/* "$work"/n?/lib/alert.log; false; }; }
empty_box() { rm -f "$work"/mail/*; }
power_on() { on "$1" cairn join "$line" --address "$(address "$1")" --disk "/mnt/$1"; }
# n2 has sent this code, or has seen that n1 did. So it will not send it later.
n2_knows() { grep -q "$1" "$work/n2/lib/alert-state.json"; }
all_is_told() { wait_for 60 eval '! grep -q "\"text\"" "$work"/n[12]/lib/alert-state.json' && empty_box; }

check "four servers" servers_up n1 n2 n3 n4
check "status says that nobody is told" says '^alerts +not configured' status
touch "$work/broken-n1"
refuse "a test that fails sets nothing up" 1 "the relay refuses" on n1 cairn alert set --mail ann@example.org
check "so there are no settings" test ! -e "$work/n1/etc/alert.json"
rm "$work/broken-n1"
check "one command sets it up, and asks for a second sender" says "second server" alert set --mail ann@example.org --after 2s
check "the test has come" mails '^To: ann@example.org\nSubject: .*Test from n1'
check "a second sender" on n2 cairn alert set --mail ann@example.org --after 2s
check "status names both" says '^alerts +sent by n1, n2$' status

power_off n3
check "a killed server gives a mail" gets 'Subject: [^\n]*WARNING: n3 [^\n]* is down.*New:.*SERVER_DOWN  n3 .*start the server'
check "only one" eval 'wait_for 60 n2_knows SERVER_DOWN && test "$(mails "New:\n(  [^\n]*\n)*  SERVER_DOWN" | wc -l)" = 1'
empty_box
kill -9 "$(cat "$work/n2/lib/metaserver.pid")"
check "so does the loss of the leader" gets 'Subject: [^\n]*ERROR: no quorum.*NO_LEADER'
check "the servers are back" eval 'power_on n2 && power_on n3'
check "and so does the recovery" gets 'Subject: [^\n]*healthy again.*Resolved:'
check "both senders know" all_is_told

touch "$work/broken-n1"
power_off n3
check "if the first cannot send, the second does" gets 'SERVER_DOWN  n3 .*Sent by n2'
check "it tells of that, too" gets 'ALERT_FAILED  n1 .*Sent by n2'
check "the reason is shown" says 'NOT sent: sendmail .* the relay refuses' alert ls
rm "$work/broken-n1"
check "the first tries again" gets 'SERVER_DOWN  n3 .*Sent by n1'
check "which ends the warning" wait_for 30 says '^alerts +sent by n1, n2$' status
check "the server is back" power_on n3
check "all is well" all_is_told

# ---- quotas ----
user_has() { # MIB: the file of the user daemon gets this size
    head -c "$1M" /dev/zero > "$work/owned" && chown daemon "$work/owned" &&
        on n1 sh -c "cairn rm -f cairn:/team/owned && cairn cp '$work/owned' cairn:/team/"
}
is_warned() { grep -q '"owner ' "$work/n1/lib/alert-state.json"; }
check "quotas get contacts" on n1 sh -c 'cairn mkdir cairn:/team && cairn quota set cairn:/team --size 10M --yes --mail lead@example.org &&
    cairn quota set --user default --size 10M --yes --mail @example.org'
check "a user nearly fills both" user_has 9
check "the user gets a mail" gets 'To: daemon@example.org\nSubject: [^\n]*user daemon is 90 % full.*9.0 MiB of 10.0 MiB'
check "and so does the directory's contact" gets 'To: lead@example.org\nSubject: [^\n]*directory /team is 90 % full'
check "below 80 % the warning is forgotten" eval 'wait_for 30 is_warned && user_has 7 && wait_for 30 eval "! is_warned"'
check "each had one mail" eval '[ "$(mails "% full" | wc -l)" = 2 ] && empty_box'
check "and gets another" eval 'user_has 9 && gets "To: daemon@example.org"'
check "a user whom no host knows nearly fills a quota" eval 'chown 1599 "$work/owned" && on n1 cairn cp "$work/owned" cairn:/nameless'
check "that warning goes to the address for alerts" gets 'To: ann@example.org\nSubject: [^\n]*1 quota warning could not be addressed.*user 1599 is 90 % full; no host'
check "and is remembered" wait_for 30 grep -q '"undeliverable owner 1599"' "$work/n1/lib/alert-state.json"
check "the files go" eval 'on n1 cairn rm cairn:/team/owned cairn:/nameless && empty_box'

# ---- a URL ----
python3 - "$work" > "$work/http.log" 2>&1 << 'P' &
import http.server, json, os, sys
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        alert = json.loads(self.rfile.read(int(self.headers['Content-Length'])))
        if self.path == '/hooks/s3cret':
            with open(f'{sys.argv[1]}/mail/{os.urandom(4).hex()}', 'w', encoding='utf-8') as f:
                f.write(f'posted {alert["health"]} {alert["text"]}')
        self.send_response(200 if self.path == '/hooks/s3cret' else 302)
        self.end_headers()
http.server.HTTPServer(('127.0.0.1', 8080), Hook).serve_forever()
P
disown
printf '#!/bin/sh\necho "$@" >> %s\nexec %s "$@"\n' "$work/curl-words" "$(command -v curl)" > /run/bin/curl && chmod +x /run/bin/curl
check "a URL is set up" wait_for 20 eval 'on n4 cairn alert set --url - --after 2s <<< http://127.0.0.1:8080/hooks/s3cret > "$work/said" 2>&1'
refuse "a redirect is no success" 1 "HTTP status 302" on n4 cairn alert set --url http://127.0.0.1:8080/moved
check "retire names a sender" wait_for 20 eval 'on n2 cairn server retire n4 --dry-run 2>&1 | grep "alerts that n4 sends"'
power_off n1
check "the death of the first sender gives a mail" gets 'Subject: [^\n]*WARNING: n1 .*Sent by n2'
check "and a call" gets 'posted HEALTH_WARN \[Cairn [^\n]*WARNING: n1 .*SERVER_DOWN'
on n4 cairn alert ls >> "$work/said"
check "only root's file has the secret" eval '[ "$(stat -c %a "$work/n4/etc/alert.json")" = 600 ] && ! grep s3cret "$work"/{said,curl-words} "$work"/n4/lib/alert*'
check "a sender is switched off" eval 'pid=$(cat "$work/n4/lib/alert.pid") && on n4 cairn alert off && ! grep -q alert "/proc/$pid/cmdline"'
check "a dead one is forgotten" eval 'on n2 cairn alert off n1 | grep -x "senders  n2"'
