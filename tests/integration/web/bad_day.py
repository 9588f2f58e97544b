"""bad_day.py URL PICTURES: what t0152-bad-day.sh expects of the page."""
import re
import sys
import time

import deadline
from browser import browser, save_picture, set_screen, text_of

url, pictures = sys.argv[1:]
OUTSIDE = """return [...document.querySelectorAll('.card :is(table, dd, .mark)')].filter(e => {
    const own = e.getBoundingClientRect(), card = e.closest('.card').getBoundingClientRect();
    return own.right > card.right || own.left < card.left; }).map(e => e.innerText)"""
BAR = "return [...document.querySelectorAll('#capacity .bar > *')].map(e => parseFloat(e.style.width))"

with browser() as driver:
    driver.get(url)
    end = deadline.after(60)
    while text_of(driver, '.problem .code').split() != ['SERVER_DOWN', 'QUOTA']:
        assert time.monotonic() < end, text_of(driver, '#verdict')
        time.sleep(0.2)
    for name, pattern in {'verdict': r'At risk\s+n3 .*metaserver m3.*% of the data has one copy.*Rebuilding starts in 9m.*Note\s+/home/ann is at 100 %',
                          'jobs': 'Drain n5', 'metaservers': 'm3 on n3', 'servers': r'n4\.2\s*/mnt/second-disk', 'capacity': 'free with 2 replicas.*drained.*Reserve'}.items():
        assert re.search(pattern, text := text_of(driver, f'#{name}'), re.S), text
    assert 'Resolved: m3' not in text_of(driver, '#changes')
    assert abs(sum(parts := driver.execute_script(BAR)) - 100) < 0.5, parts
    for width in 390, 1250, 1440:
        for scheme in ('light', 'dark') if pictures else ():
            save_picture(driver, f'{pictures}/{width}-{scheme}.png', width, scheme)
        set_screen(driver, width)
        assert not (outside := driver.execute_script(OUTSIDE)), (width, outside)
    assert not (console := driver.get_log('browser')), console
