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


def check_ranking(driver, base):
    set_screen(driver, 1360)
    for query, page, worst_place in ('user quota', 'quotas', 1), ('replace disk', 'disks', 1), ('who deleted', 'audit', 2):
        driver.get(f'{base}/index.html')
        driver.find_element(By.NAME, 'query').send_keys(query)

        def results(_):
            links = driver.execute_script('return [...document.querySelectorAll(".md-search-result__item > a")].map(link => link.href)')
            is_of_whole_query = links and query.split()[-1] in links[0].partition('?')[2]
            return is_of_whole_query and len(links) >= worst_place and links
        best = WebDriverWait(driver, 120).until(results)[:worst_place]
        assert any(f'/guide/{page}.html' in link for link in best), (query, best)


site = sys.argv[1]
server = http.server.ThreadingHTTPServer(('127.0.0.1', 0), functools.partial(http.server.SimpleHTTPRequestHandler, directory=site))
threading.Thread(target=server.serve_forever, daemon=True).start()
served = f'http://127.0.0.1:{server.server_port}'
with browser() as driver:
    check_search(driver, f'file://{site}')
    check_search(driver, served)
    check_ranking(driver, served)
    set_screen(driver, 390)
    for page in 'architecture', 'news', 'reference/man/cairn.1':
        driver.get(f'{served}/{page}.html')
        check_page(driver, served)
