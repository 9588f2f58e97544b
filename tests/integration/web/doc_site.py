"""The browser of t0202:  doc_site.py SITE"""
import functools
import http.server
import sys
import threading

from browser import browser, set_screen, text_of
from selenium.webdriver.common.by import By
from selenium.webdriver.support.ui import WebDriverWait


def check_page(driver, base):
    loaded = driver.execute_script('return performance.getEntriesByType("resource").map(entry => entry.name)')
    assert all(name.startswith((base, 'blob:', 'data:')) for name in loaded), loaded
    assert not (errors := [entry for entry in driver.get_log('browser') if entry['level'] == 'SEVERE']), errors
    assert driver.execute_script('return document.documentElement.scrollWidth <= innerWidth'), f'{driver.current_url} is too wide'


def check_search(driver, base):
    set_screen(driver, 1360)
    driver.get(f'{base}/index.html')
    driver.find_element(By.NAME, 'query').send_keys('quaggas')
    wait = WebDriverWait(driver, 120)
    found = wait.until(lambda _: driver.find_element(By.CSS_SELECTOR, '.md-search-result__link[href*="h=quaggas#zebras--quaggas"]'))
    check_page(driver, base)
    driver.get(found.get_attribute('href'))
    assert text_of(driver, 'article li li') == 'inner'


site = sys.argv[1]
server = http.server.ThreadingHTTPServer(('127.0.0.1', 0), functools.partial(http.server.SimpleHTTPRequestHandler, directory=site))
threading.Thread(target=server.serve_forever, daemon=True).start()
served = f'http://127.0.0.1:{server.server_port}'
with browser() as driver:
    check_search(driver, f'file://{site}')
    check_search(driver, served)
    set_screen(driver, 390)
    for page in 'architecture', 'news', 'reference/man/cairn.1':
        driver.get(f'{served}/{page}.html')
        check_page(driver, served)
