"""Debian's Chromium without a screen. Needs /usr/bin/python3, for which Debian installs Selenium."""
import contextlib

from selenium import webdriver
from selenium.webdriver.chrome.service import Service


@contextlib.contextmanager
def browser():
    options = webdriver.ChromeOptions()
    for argument in ('--headless=new', '--no-sandbox', '--disable-gpu', '--disable-dev-shm-usage', '--no-proxy-server', '--hide-scrollbars'):
        options.add_argument(argument)
    options.set_capability('goog:loggingPrefs', {'browser': 'ALL'})
    driver = webdriver.Chrome(service=Service('/usr/bin/chromedriver'), options=options)
    try:
        yield driver
    finally:
        driver.quit()


def set_screen(driver, width, height=900, scheme='light', scale=1):
    driver.execute_cdp_cmd('Emulation.setDeviceMetricsOverride', {'width': width, 'height': height, 'deviceScaleFactor': scale, 'mobile': False})
    driver.execute_cdp_cmd('Emulation.setEmulatedMedia', {'features': [{'name': 'prefers-color-scheme', 'value': scheme}]})


def text_of(driver, selector):
    return driver.execute_script('return [...document.querySelectorAll(arguments[0])].map(e => e.innerText).join("\\n")', selector)


def save_picture(driver, path, width, scheme='light', scale=1):
    """Of the whole page."""
    set_screen(driver, width, 300, scheme, scale)
    set_screen(driver, width, driver.execute_script('return document.documentElement.scrollHeight'), scheme, scale)
    driver.save_screenshot(path)
