"""scraped.py CAIRN MOUNT DASHBOARD: the steps of t0080-prometheus.sh that ask Prometheus."""
import json
import math
import mmap
import os
import subprocess
import sys
import time
import urllib.parse
import urllib.request

import deadline

program, mount, dashboard = sys.argv[1:]
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
NAME = '<script>"a"} 1'
MINE = f'{{name={json.dumps(NAME)}}}'
BLOCK, BLOCKS = 8192, 2000


def query(expression):
    """[(labels, value)]; nothing while Prometheus starts."""
    try:
        reply = json.load(opener.open('http://127.0.0.1:9090/api/v1/query?' + urllib.parse.urlencode({'query': expression}), timeout=20))
    except OSError:
        return []
    return [(row['metric'], float(row['value'][1])) for row in reply['data']['result'] if not math.isnan(float(row['value'][1]))]


def wait_for(expression):
    end = deadline.after(60)
    while not (rows := query(expression)):
        assert time.monotonic() < end, f'no data: {expression}'
        time.sleep(0.3)
    return rows


def ok(name):
    print(f'ok t0080-prometheus: {name}', flush=True)


def cairn(*words):
    subprocess.run([program, *words], check=True, stdout=subprocess.DEVNULL)


labels = wait_for(f'cairn_session_errors_total{MINE}')[0][0]
assert labels['mount'].endswith('/<script>"}\\ 1\nx\\xff'), labels
ok('odd names stay inside their labels')

# With O_DIRECT each call of this job is one call of the mount.
fd = os.open(f'{mount}/job', os.O_CREAT | os.O_RDWR | os.O_DIRECT)
block = mmap.mmap(-1, BLOCK)
for n in range(BLOCKS):
    os.pwrite(fd, block, n * BLOCK)
os.fsync(fd)
for n in range(BLOCKS):
    os.preadv(fd, [block], n * BLOCK)
os.close(fd)
wait_for(f'cairn_session_read_bytes_total{MINE} >= {BLOCK * BLOCKS}')
for of, selector in ('session', MINE), ('client', ''):
    for name, done in ('written_bytes_total', BLOCK * BLOCKS), ('read_bytes_total', BLOCK * BLOCKS), ('call_duration_seconds_count', 2 * BLOCKS):
        told = wait_for(f'cairn_{of}_{name}{selector}')[0][1]
        assert abs(told - done) <= 0.02 * done, (of, name, told, done)
        ok(f'cairn_{of}_{name} is {told:.0f}, and the job did {done}')

os.mkdir(f'{mount}/limited')
cairn('quota', 'set', f'{mount}/limited', '--files', '1')
os.mkdir(f'{mount}/limited/all')
wait_for('cairn_problem{code="QUOTA", severity="info"}')
wait_for('ALERTS{alertname="CairnQuotaIsNearlyFull", alertstate="firing"}')
ok('an alert fires for a full quota')

cairn('server', 'drain', 'c3', '--bwlimit', '1K', '--yes')
cairn('job', 'pause', '1')
cairn('dev', 'kill', 'c2')
wait_for('ALERTS{alertname="CairnServerDown", alertstate="firing", server="c2"}')
ok('an alert fires for the killed server')

instance = wait_for('cairn_up')[0][0]['instance']
with open(dashboard, encoding='utf-8') as f:
    queries = [target['expr'] for panel in json.load(f)['panels'] for target in panel['targets']]
for expression in queries:
    wait_for(expression.replace('$instance', instance).replace('$__rate_interval', '2m'))
ok(f'all {len(queries)} queries of the dashboard have data')

cairn('dev', 'start', 'c2')
wait_for('absent(ALERTS{alertname="CairnServerDown"})')
ok('the alert ends when it is back')
