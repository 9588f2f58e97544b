# For build.py, which adds the pages, the navigation and the addresses. It has no repo_url, because the theme would then query the forge.
site_name: Cairn
strict: true
use_directory_urls: false # so that the site also works without a web server
theme:
  name: material
  custom_dir: theme
  font: false # no web fonts
  icon:
    logo: material/layers-triple
  features: [navigation.tabs, navigation.sections, search.highlight]
  palette:
    - media: '(prefers-color-scheme: light)'
      scheme: default
      primary: blue grey
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: '(prefers-color-scheme: dark)'
      scheme: slate
      primary: blue grey
      toggle: {icon: material/weather-sunny, name: Switch to light mode}
plugins: [search]
extra_css: [site.css]
