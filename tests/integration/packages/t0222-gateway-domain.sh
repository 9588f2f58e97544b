#!/bin/bash
# "Joining an Active Directory domain" of docs/guide/gateways.md, with Samba as the domain controller. One join serves both gateways:
# after a change of the machine password and a failover, a user logs in by Kerberos and by NTLM, and has the same uid.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0222-gateway-domain
. "$here/gateways.sh"
gateways_up winbind libnss-winbind samba-ad-provision samba-dsdb-modules
password=Secret-123

for host in n1 g1 g2 pc; do
    on $host sh -c "systemctl stop winbind; rm -f /etc/resolv.conf; echo nameserver $(address n1) > /etc/resolv.conf; echo $(address $host) $host >> /etc/hosts"
done
on pc sh -c 'printf "[libdefaults]\ndefault_realm = OFFICE.EXAMPLE\n" > /etc/krb5.conf'
check "n1 is the domain controller" on n1 sh -ex << EOF
rm /etc/samba/smb.conf
samba-tool domain provision --realm OFFICE.EXAMPLE --domain OFFICE --adminpass $password --host-ip $(address n1)
sed -i "/dns forwarder/d" /etc/samba/smb.conf # it would forward to itself
samba-tool user create bob $password
systemctl unmask samba-ad-dc
systemctl start samba-ad-dc
EOF
check "the gateway's name leads to the floating address" wait_for 60 \
    on n1 samba-tool dns add "$(address n1)" office.example gateway A $floating -U "Administrator%$password"

sed -n '/^    security = ads$/,/^$/s/^    //p' "$top/docs/guide/gateways.md" > "$work/lines"
for host in g1 g2; do
    check "$host mounts its export" add_client n1 $host --only /gateway
    check "$host is set up" on $host cairn-gateway setup $floating/24 --smb
done
for host in g1 g2; do
    on $host systemctl stop cairn-gateway
    on $host sed -i -e '/^server role/{r /dev/stdin' -e 'd}' /etc/samba/smb.conf < "$work/lines"
done
check "g1 joins" on g1 net ads join -U "Administrator%$password" --no-dns-updates
check "g1 serves" eval 'on g1 systemctl start cairn-gateway && wait_for 60 is g1 serving'
check "g2 is the standby" eval 'on g2 systemctl start cairn-gateway && wait_for 60 are_ready'
check "the share is given to a group of the domain" wait_for 60 on g1 install -d -m 2770 -g 'OFFICE\domain users' /mnt/cairn/shared
stop_if_failed

put() { on pc smbclient //gateway.office.example/shared -U "bob@OFFICE.EXAMPLE%$password" "--use-kerberos=$1" -c "put /etc/passwd $2"; }
check "bob logs in by Kerberos" put required first
check "the machine password changes" on g1 wbinfo --change-secret
check "g1 dies" crash g1
check "g2 takes over" wait_for 60 is g2 serving
check "bob logs in there by Kerberos" wait_for 20 put required second
check "and by NTLM" put off third
check "his uid is the same on both hosts" eval '[[ $(on pc stat -c %u $exported/shared/{first,second,third} | uniq) = 10[0-9][0-9][0-9][0-9] ]]'
