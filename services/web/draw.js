// Elements, numbers and graphs for page.js. A string always becomes text, never markup.

const SVG_TAGS = new Set(['svg', 'path', 'line']);

// h('td.number', {title: 'x'}, child, [children]). Children that are null or false are left out.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = SVG_TAGS.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag)
                                    : document.createElement(tag);
  element.classList.add(...classes.filter(Boolean));
  if (children[0]?.constructor === Object)
    for (const [name, value] of Object.entries(children.shift()))
      if (name === 'style') element.style.cssText = value;
      else element.setAttribute(name, value);
  element.append(...children.flat(Infinity).filter(child => child != null && child !== false));
  return element;
}

// Changes only what differs, so that the focus, the selection and scroll positions stay.
export function update(parent, ...children) {
  const wanted = [...h('div', children).childNodes];
  wanted.forEach((next, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(next);
    else if (old.nodeName !== next.nodeName) old.replaceWith(next);
    else if (old.isEqualNode(next)) return;
    else if (old.nodeType === Node.TEXT_NODE) old.data = next.data;
    else {
      for (const name of old.getAttributeNames())
        if (!next.hasAttribute(name)) old.removeAttribute(name);
      for (const {name, value} of next.attributes)
        if (name === 'style') old.style.cssText = value;
        else if (old.getAttribute(name) !== value) old.setAttribute(name, value);
      update(old, [...next.childNodes]);
    }
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

// ---- numbers; null is "not known" ----

const known = format => value => value == null ? '–' : format(value);
const short = value => String(Number(value.toPrecision(3)));

export const count = known(value => Math.round(value).toLocaleString('en'));
export const plural = (number, word) => `${count(number)} ${word}${number === 1 ? '' : 's'}`;
export const percent = known(ratio => `${Math.floor(ratio * 100)}\u00a0%`);
// The next unit begins at 1000, so that no number has four digits.
export const bytes = known(value => {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(value * 1.0245, 1)) / 10));
  const number = power ? short(Number((value / 1024 ** power).toFixed(2))) : Math.round(value);
  return `${number}\u00a0${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
});
export const rate = known(value => `${bytes(value)}/s`);
export const latency = known(us => us < 1000 ? `${Math.round(us)}\u00a0µs`
  : us < 1e6 ? `${short(us / 1000)}\u00a0ms` : `${short(us / 1e6)}\u00a0s`);
export const duration = known(ms => {
  const s = Math.round(ms / 1000);
  if (s < 90) return `${s}\u00a0s`;
  if (s < 5400) return `${Math.round(s / 60)}\u00a0min`;
  if (s > 21 * 86400) return `${Math.round(s / 604800)}\u00a0weeks`;
  return s < 172800 ? `${Math.round(s / 3600)}\u00a0h` : `${Math.round(s / 86400)}\u00a0days`;
});
export const clock = ms => new Date(ms).toLocaleTimeString([], {hourCycle: 'h23'});
export const moment = ms => new Date(ms).toLocaleString([], {hourCycle: 'h23', day: 'numeric',
  month: 'short', hour: '2-digit', minute: '2-digit'});
export const sum = (list, name) => list.reduce((total, item) => total + (item[name] ?? 0), 0);

// ---- marks: each has a shape of its own, so that no state depends on colour ----

const SHAPES = {
  check: 'M3.5 8.5l3 3 6-7',
  cross: 'M4 4l8 8M12 4l-8 8',
  alert: 'M8 3v6M8 12.8v.1',
  info: 'M8 7v6M8 3.3v.1',
  out: 'M3 8h10M9 4l4 4-4 4',
  pause: 'M5.5 4v8M10.5 4v8',
  slow: 'M4 3h8l-8 10h8z',
  power: 'M8 2.5v5M4.6 4.8a4.8 4.8 0 1 0 6.8 0',
  dot: 'M8 8v.1',
  prompt: 'M2.5 4.5l4 3.5-4 3.5M9 12h4.5',
};

export const icon = shape =>
  h(`svg.icon.icon-${shape}`, {viewBox: '0 0 16 16', 'aria-hidden': true},
    h('path', {d: SHAPES[shape]}));

export function favicon(shape, colour) {
  return 'data:image/svg+xml,' + encodeURIComponent(
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="-2 -2 20 20"><circle cx="8" cy="8" r="10" ` +
    `fill="${colour}"/><path d="${SHAPES[shape]}" fill="none" stroke="#fff" stroke-width="2.5" ` +
    `stroke-linecap="round"/></svg>`);
}

// parts: [class, ratio]. The figures stand beside it as text.
export const bar = (...parts) => h('span.bar', {'aria-hidden': true}, parts.map(([kind, ratio]) =>
  h(`span.${kind}`, {style: `width:${(Math.min(ratio || 0, 1) * 100).toFixed(1)}%`})));

// columns: [heading, classes]. The first cell of a row is its heading.
export function table(columns, rows) {
  const cell = (tag, scope, content, i) =>
    h(`${tag}.${columns[i][1] ?? ''}`, scope ? {scope} : {}, content);
  return h('table',
    h('thead', h('tr', columns.map(([name], i) => cell('th', 'col', name, i)))),
    h('tbody', rows.map(row => h('tr', row.map((content, i) =>
      i ? cell('td', null, content, i) : cell('th', 'row', content, i))))));
}

// ---- graphs ----

// The top of an axis: a round number in its unit, whose half is round too.
function ceiling(value, base) {
  const unit = base ** Math.floor(Math.log(value) / Math.log(base));
  return [1, 2, 4, 6, 8, 10, 20, 40, 60, 80, 100, 200, 400, 600, 800, base]
    .find(step => step * unit >= value) * unit;
}

// Runs of points without a gap. Nothing is drawn across a time of which nothing is known.
function runsOf(points, key) {
  const runs = [];
  points.forEach((point, i) => {
    if (point[key] == null) return;
    const before = points[i - 1];
    if (before?.[key] == null || before.age_ms - point.age_ms > point.span_ms + 1000) runs.push([]);
    runs.at(-1).push(point);
  });
  return runs;
}

// spec: {id, title, format, least, series: [[key, label]]}, and `base` for a linear scale or `decades`
// for a logarithmic one. `at` is where the operator points, from 0 (left) to 1; null shows the
// newest point. `now` is the time of age 0.
export function graph(spec, points, spanMs, at, now) {
  const values = points.flatMap(point => spec.series.map(([key]) => point[key] ?? 0));
  const most = Math.max(spec.least, ...values);
  const top = spec.decades ? 10 ** Math.ceil(Math.log10(most)) : ceiling(most, spec.base);
  const depth = value => spec.decades ? Math.log10(top / value) / spec.decades : 1 - value / top;
  const levels = spec.decades ? [0, 25, 50, 75, 100] : [0, 50, 100];
  const valueAt = level => top * (spec.decades ? 0.1 ** (spec.decades * level / 100) : 1 - level / 100);
  const y = value => (Math.min(depth(value), 1) * 100).toFixed(1);
  const x = point => (100 - Math.min(point.age_ms / spanMs, 1) * 100).toFixed(2);
  const distance = point => Math.abs(x(point) - at * 100);
  const shown = at == null ? points.at(-1)
    : points.reduce((a, b) => distance(a) < distance(b) ? a : b, points[0]);
  const lines = spec.series.map(([key], i) => runsOf(points, key).map(run => {
    if (i > 0 && run.every(point => point[key] === 0)) return null; // it would hide the axis
    const line = run.map(point => `${x(point)} ${y(point[key])}`);
    return [i === 0 && h('path.area', {d: `M${x(run[0])} 100L${line.join('L')}V100z`}),
            h(`path.line.series-${i}`, {d: `M${line.join('L')}h0`})];
  }));
  return h('section.card.graph', spec.id ? {id: spec.id} : {},
    h('h2', spec.title, at != null && shown && h('small', `at ${(spanMs > 3600000 ? moment : clock)(now - shown.age_ms)}`)),
    h('dl.legend', spec.series.map(([key, label], i) =>
      h('div', h(`dt.series-${i}`, label), h('dd', spec.format(shown?.[key]))))),
    h('div.plot', {tabindex: 0, role: 'img',
                   'aria-label': `${spec.title} over time. Use the arrow keys to select a time.`},
      h('svg', {viewBox: '0 0 100 100', preserveAspectRatio: 'none'},
        levels.map(y1 => h('line.grid', {x1: 0, x2: 100, y1, y2: y1})),
        lines.reverse(),
        at != null && shown && h('line.cursor', {x1: x(shown), x2: x(shown), y1: 0, y2: 100})),
      levels.map(level => h('span.mark', {style: `top:${level}%`}, spec.format(valueAt(level))))),
    h('div.axis', h('span', `${duration(spanMs)} ago`), h('span', 'now')));
}
