"""page.py URL CAIRN CLUSTER MOUNT: the steps of t0079-page.sh."""
import glob
import os
import re
import subprocess
import sys
import threading
import time

from selenium.webdriver import ActionChains, Keys

from browser import browser, set_screen, text_of

url, program, cluster, mount = sys.argv[1:]
SHOWN_S = 10    # the promise
REPAIRED_S = 60   # the cluster has work to do first
FILE = '<img src=x onerror=alert("file")>\'.txt'


def cairn(*words, check=True):
    return subprocess.run([program, *words], check=check, stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout


def ok(name):
    print(f'ok t0079-page: {name}', flush=True)


def shows(name, limit_s, **patterns):
    """Until each element, named by its id, matches its pattern."""
    begun = time.monotonic()
    while True:
        is_shown = all(re.search(pattern, text_of(driver, f'#{id}'), re.S) for id, pattern in patterns.items())
        assert time.monotonic() < begun + limit_s, f'{name}: after {limit_s} s the page says\n{text_of(driver, "body")}'
        if is_shown:
            break
        time.sleep(0.2)
    ok(f'{name} ({time.monotonic() - begun:.1f} s)')


def is_well(name):
    shows(name, REPAIRED_S, verdict=r'^The cluster is healthy\.\s+3 of 3 metaservers and 4 of 4 disks are up\.\s*$', age='Live')


def write(name, size):
    with open(f'{mount}/{name}', 'wb') as f:
        f.write(os.urandom(size))
        os.fsync(f.fileno())


def names_stay_text():
    stop = threading.Event()

    def keep_writing():
        while not stop.wait(0.05):
            write(FILE, 100000)
    writer = threading.Thread(target=keep_writing)
    writer.start()
    try:
        shows('a mount and a file with markup in their names', 30,
              clients=re.escape('<script>alert("name")</script>') + '.*' + re.escape('<b>"odd\'') + '.*iB/s.*' + re.escape(FILE))
    finally:
        stop.set()
        writer.join()
    assert driver.execute_script('return document.querySelectorAll("body script, body img, #clients b").length') == 0
    ok('they stay text')


def failures():
    cairn('dev', 'kill', 'c2')
    shows('a killed chunkserver', SHOWN_S, verdict=r'c2 \(.*SERVER_DOWN', servers=r'c2[^\t]*\t\s*Down')
    cairn('dev', 'start', 'c2')
    is_well('it is back')

    leader = cairn('dev', 'kill', 'leader').split()[1]
    shows('a killed leader', SHOWN_S, verdict=rf'{leader} \(.*META_DOWN', metaservers=rf'(?=.*Leader).*{leader}\s\S*\s+Down')
    other = 'm2' if leader == 'm1' else 'm1'
    cairn('dev', 'kill', other)
    shows('no majority, and the figures are marked as old', SHOWN_S, verdict=rf'No quorum(?=.*{leader} \().*{other} \(', age='Stale',
          figures='^The figures below are stale')
    cairn('dev', 'start', 'all')
    is_well('the metaservers are back')
    driver.execute_script('document.querySelector("#changes .more")?.click()')  # newer ones may follow it
    shows('the changes tell of it', SHOWN_S, changes=r'Resolved: m\d \(')


def full_disk():
    filler = f'{cluster}/c1/data/filler'
    free = os.statvfs(os.path.dirname(filler))
    subprocess.run(['fallocate', '-l', str(free.f_bavail * free.f_frsize - (20 << 20)), filler], check=True)
    shows('a full disk', SHOWN_S, verdict='c1 is over 90 % full.*NEARLY_FULL', servers=r'c1[^\t]*\t\s*Nearly full')
    os.remove(filler)
    is_well('it has room again')


def full_quota():
    os.mkdir(directory := f'{mount}/<b>quota')
    cairn('quota', 'set', '--yes', directory, '--size', '1000')
    write('<b>quota/file', 900)
    shows('a quota that is used to 90 %', SHOWN_S, verdict='^The cluster is healthy.*/<b>quota is at 90 % of its quota .900 B of 1000 B.*cairn quota ls.*QUOTA')
    os.truncate(f'{directory}/file', 899)
    is_well('it is below that')


def damaged_file():
    write('victim', 50000)
    for copy in glob.glob(f'{cluster}/c?/data/2-*/**/{os.stat(f"{mount}/victim").st_ino:x}.0.*', recursive=True):
        with open(copy, 'r+b') as f:
            f.seek(9000)
            f.write(b'ROT')
    cairn('scrub', '--wait', check=False)
    shows('a damaged file', SHOWN_S, verdict='1 file had lost bytes.*cairn damage ls.*DAMAGED', safety='1 file damaged')
    os.remove(f'{mount}/victim')
    shows('it is in the trash', SHOWN_S, capacity=r'In the trash\s+[1-9][\d.]*\sKiB, 1\sfile')
    cairn('trash', 'purge', mount, '--yes')
    cairn('damage', 'ls')
    for disk in 'c1', 'c2', 'c3', 'c4':
        cairn('disk', 'accept', disk, check=False)
    is_well('it is deleted')


def drain():
    for n in range(32):
        write(f'data{n}', 1 << 20)
    cairn('server', 'drain', 'c3', '--bwlimit', '100K', '--yes')
    shows('a running drain', SHOWN_S, jobs=r'Drain c3.*\d\s%.*Do not power off', servers=r'c3[^\t]*\t\s*Draining')
    assert 'safe to power off' not in text_of(driver, 'body')
    cairn('job', 'set', re.search(r'd-\d+', text_of(driver, '#jobs'))[0], '--bwlimit', '0')
    shows('its end', REPAIRED_S, jobs=r'^Jobs\s+c3 is safe to power off')
    cairn('server', 'activate', 'c3')
    shows('an active server is not safe to power off', SHOWN_S, figures='^(?!.*safe to power off)')


def what_takes_the_space():
    """The key of `cairn dev` may see names. A listing lasts for a minute, so the files were there before the page."""
    shows('the largest directory', SHOWN_S, usage=r'cairn:/.*<b>big/\s+100\s%\s+5\sMiB')
    driver.find_element('css selector', '#usage [data-dir]').click()
    shows('a click enters it', SHOWN_S, usage=r"cairn:/<b>big/.*it's here\s+100\s%")


def commands():
    """A copied command works in a shell, and a name adds nothing to it."""
    driver.find_element('css selector', '#usage [data-depth]').click()
    shows('back at the root', SHOWN_S, usage='<b>big/.*touch')
    driver.find_element('css selector', '#usage [aria-label*=touch]').click()
    driver.find_element('css selector', '#details [data-copy]').click()
    shows('a command is copied', SHOWN_S, details='List the directory.*Copied')
    command = driver.execute_script('return String(getSelection())').replace('sudo cairn', program)
    done = subprocess.run(['bash', '-c', command], cwd=cluster, capture_output=True, text=True, check=False)
    assert done.stdout.split()[-1:] == ['inside'] and not os.path.exists(f'{cluster}/owned'), done
    ok('it runs')
    driver.find_element('css selector', '#details [data-close]').click()


def duties():
    cairn('client', 'add', 'studio7')
    cairn('offsite', 'done')
    cairn('snapshot', 'schedule', f'{mount}/<b>big', '--daily', '7')
    shows('a client that is off, the schedule, and the off-site backup', REPAIRED_S, known=r'studio7.*Never',
          snapshots=r'<b>big\s*keeps 7 daily\s+\d+\ss ago', safety=r'Scheduled snapshots\s+1 of \d directories\s+Off-site backup\s+(\d) of \1 ',
          protection=r'/<b>quota\s[^/]*None\s+None\s+\d+\ss ago\s+0\.98\sKiB.*/<b>big\s+5\sMiB\s+1 disk or server\s*2 replicas\s+\d+\ss ago\s+None')
    assert re.search(r'newest .* ago +1 schedule\n.*off-site backup: .* ago', status := cairn('status')), status
    ok('cairn status has them too')


def keyboard_and_phone():
    ActionChains(driver).send_keys(Keys.TAB * 6, Keys.ARROW_LEFT).perform()
    shows('the keyboard reads a graph', SHOWN_S, figures=r'Throughput\s+at \d')
    for width in 360, 800, 1300:
        set_screen(driver, width)
        assert driver.execute_script('return document.documentElement.scrollWidth') <= width, width
    ok('nothing is wider than the screen')


os.mkdir(f'{mount}/<b>big')
write("<b>big/it's here", 5 << 20)
os.makedirs(os.fsencode(mount) + b"/a'; touch owned $(touch owned)\\\n\\x41\xff!\\/inside")
os.nice(-10)  # an operator's browser does not share two cores with other tests
with browser() as driver:
    set_screen(driver, 1400)
    driver.get(url)
    is_well('a new cluster')
    for step in names_stay_text, keyboard_and_phone, what_takes_the_space, commands, failures, full_disk, full_quota, damaged_file, drain, duties:
        step()
    # The browser logs each 503, which is the correct answer while the metaservers have no quorum.
    console = [line for line in driver.get_log('browser') if 'status of 503' not in line['message']]
    assert not console, console
    ok('the console is empty')
    cairn('dev', 'kill', 'web')
    shows('the page tells that it has lost its server', SHOWN_S, verdict='lost contact', figures='^The figures below are stale')
