// The page of `cairn web`. It fetches api/v1/overview and shows it. Only the server judges health.
import {clientCommands, directoryCommands, diskCommands, jobCommands, metaserverCommands,
        sessionCommands} from './commands.js';
import {bar, bytes, clock, count, duration, favicon, graph, h, icon, latency, percent, plural, rate,
        sum, table, update} from './draw.js';

const HOUR_MS = 3600000;
const POLL_MS = 1000;     // half the server's step
const PATIENCE_MS = 5000; // without a reply for so long, the figures count as old
const LAG_ENTRIES = 1000; // a follower under load is always behind by fewer
const TABLE_DISKS = 16;   // more disks are drawn as tiles
// So many items of each list are shown until "Show all".
const FIRST = {problems: 6, jobs: 4, servers: innerWidth > 640 ? 60 : 12, clients: 6, quotas: 6,
               snapshots: 6, changes: 5, usage: 6, known: 6, protection: 8};

const page = {
  data: null,        // the last overview
  receivedAt: 0,
  failure: null,     // why there is no newer one
  historyMs: HOUR_MS,
  pointer: null,     // in the graphs, 0 to 1
  opened: new Set(), // lists that are shown in full
  server: null,      // in the dialog; or else:
  offer: null,       // {title, commands} in the dialog
  copied: null,      // the command that is in the clipboard
  trail: [{name: '', dir: 0}], // from the root to the directory whose usage is shown
  usage: null,       // its listing
};

const HEALTH = {
  HEALTH_OK: {tone: 'good', shape: 'check', colour: '#1a7f4b'},
  HEALTH_WARN: {tone: 'warn', shape: 'alert', colour: '#b26a00'},
  HEALTH_ERR: {tone: 'bad', shape: 'cross', colour: '#c62f35'},
};

// The worst first.
const STATES = {
  failed: ['bad', 'cross', 'Failed'], down: ['bad', 'cross', 'Down'], out: ['bad', 'cross', 'Out'],
  full: ['warn', 'alert', 'Nearly full'], slow: ['warn', 'slow', 'Slow'],
  draining: ['info', 'out', 'Draining'], maintenance: ['info', 'pause', 'Maintenance'],
  drained: ['quiet', 'power', 'Drained'], active: ['good', 'check', 'Up'],
};

const element = id => document.getElementById(id);
const badge = (tone, shape, text) => h(`span.badge.${tone}`, icon(shape), text);
const stateBadge = state => badge(...STATES[state]);
const note = (...text) => h('span.note', text);
const ago = ms => `${duration(ms)} ago`;
const isRunning = job => job.state === 'running' || job.state === 'paused';
const byName = (a, b) => a.localeCompare(b, 'en', {numeric: true});
const sorted = list => [...list].sort((a, b) => byName(a.id, b.id));
// Zeros step back, so that the eye finds the load.
const figure = (format, value) => h(value ? 'span' : 'span.idle', format(value));
const isCurrent = () => page.data.is_current && !page.failure;

function card(id, title, summary, ...content) {
  return h('section.card', {id}, h('h2', title, summary && h('small', summary)), content);
}

// The first items of a list, and the button for the others.
function firstOf(name, items) {
  const isOpen = page.opened.has(name);
  return [isOpen ? items : items.slice(0, FIRST[name]),
          items.length > FIRST[name] &&
            h('button.more', {'data-list': name, 'aria-expanded': isOpen},
              isOpen ? 'Show fewer' : `Show all ${count(items.length)}`)];
}

// ---- commands to copy ----

const COMMANDS = ['', 'act']; // the column

// The button carries its offer, so that it fits its row however the rows move.
const offer = (title, commands) =>
  h('button.offer', {'data-offer': JSON.stringify({title, commands}), title: 'Commands',
                     'aria-label': `Commands for ${title}`}, icon('prompt'));

const commandList = commands => h('ul.commands', commands.map(([what, command]) =>
  h('li', note(what), h('code', command),
    h('button.link', {'data-copy': ''}, page.copied === command ? 'Copied' : 'Copy'))));

// navigator.clipboard needs TLS, which this page often lacks.
function copy(code) {
  getSelection().selectAllChildren(code);
  page.copied = document.execCommand('copy') ? code.textContent : null;
}

// ---- the verdict ----

// "m2" and "c3.1" are names, and keep their case.
const sentence = text => text.replace(/^[a-z](?=[a-z]*:? )(?!airn )/, first => first.toUpperCase());

const dangerOf = ({health, at_risk}) => health === 'HEALTH_ERR' ? 3 : at_risk ? 2
  : health === 'HEALTH_OK' ? 0 : 1;
const DANGERS = [['info', 'info', 'Note'], ['warn', 'alert', 'Warning'], ['bad', 'alert', 'At risk'],
                 ['bad', 'cross', 'Error']];

function problem(one) {
  const {code, server, text} = one, [what, ...advice] = text.split('; ');
  const parts = advice.map(sentence).join('; ').split(/(?<=: )((?:sudo )?(?:cairn|journalctl) [^;,]*)/)
    .map(part => part.replaceAll('; ', '. '));
  return h('li.problem', badge(...DANGERS[dangerOf(one)]),
    h('div', h('strong', server && what.startsWith(server) ? what : sentence(what)),
      h('p', parts.map((part, i) => i % 2 ? h('code', part) : part))),
    h('span.code', code));
}

function headline({health, problems}) {
  const errors = problems.filter(p => p.health === 'HEALTH_ERR').length;
  const warnings = problems.filter(p => p.health === 'HEALTH_WARN').length;
  if (!isCurrent()) return 'The cluster does not respond.';
  if (health === 'HEALTH_OK')
    return problems.some(p => p.code === 'MAINTENANCE')
      ? 'The cluster is healthy. Maintenance is in progress.' : 'The cluster is healthy.';
  if (errors) return `${plural(errors, 'error')} ${errors > 1 ? 'need' : 'needs'} attention now.`;
  return `${plural(warnings, 'warning')} ${warnings > 1 ? 'need' : 'needs'} attention.`;
}

function census({metaservers, last}) {
  const disks = last.servers.flatMap(server => server.disks);
  const up = (list, name, word) =>
    `${list.filter(one => one[name]).length} of ${plural(list.length, word)}`;
  return `${up(metaservers, 'up', 'metaserver')} and ${up(disks, 'is_up', 'disk')} are up.`;
}

function showVerdict() {
  const {data, failure} = page;
  const {tone, shape, colour} = HEALTH[failure ? 'HEALTH_ERR' : data.health];
  const title = failure ? 'The dashboard has lost contact with cairn web.' : headline(data);
  // The worst first. Among equals, what names a server is the cause, and the rest follows from it.
  const rank = p => dangerOf(p) * 2 + (p.server ? 1 : 0);
  const [problems, more] =
    firstOf('problems', failure ? [] : [...data.problems].sort((a, b) => rank(b) - rank(a)));
  element('verdict').className = tone;
  update(element('verdict'),
    h('div.headline', h('span.seal', icon(shape)),
      h('div', h('h1', {'aria-live': 'polite'}, title),
        h('p', failure ?? (isCurrent() && census(data))))),
    problems.length > 0 && h('ul', problems.map(problem)), more);
  document.title = `${title} – Cairn`;
  const link = document.querySelector('link[rel=icon]'), href = favicon(shape, colour);
  if (link.href !== href) link.href = href;
}

// ---- jobs ----

function powerOff(server) {
  return h('li.job.safe', h('div', badge('good', 'power', `${server.id} is safe to power off`),
    note('It holds no needed data. Next: ', h('code', `sudo cairn server retire ${server.id}`))));
}

function job(one) {
  const left = one.state === 'paused' ? 'paused' : one.shards_blocked ? 'partly blocked'
    : one.eta_ms == null ? 'estimating the time left' : `${duration(one.eta_ms)} left`;
  const total = one.bytes_left == null ? '' : ` of ${bytes(one.bytes_done + one.bytes_left)}`;
  const reasons = [...new Set(one.blocked.map(part => part.why))];
  const isDrain = one.job.startsWith('d');
  return h('li.job',
    h('div', h('strong', sentence(one.what)), note(one.job, one.by && `, by ${one.by}`),
      h('span.left', h('strong', percent(one.percent / 100)), ` · ${left}`),
      offer(one.what, jobCommands(one))),
    bar(['info', one.percent / 100]),
    h('div', note(`${bytes(one.bytes_done)}${total}`, one.rate > 0 && ` at ${rate(one.rate)}`,
                  one.blocked.length > 0 && `; some data is waiting: ${reasons.join('; ')}`),
      isDrain && h('span.left.note', 'Do not power off yet')));
}

function rebuilding(one) {
  const left = one.is_blocked ? 'partly blocked'
    : one.eta_ms == null ? 'estimating the time left' : `${duration(one.eta_ms)} left`;
  return h('li.job',
    h('div', h('strong', `Rebuild of ${one.disks.join(', ')}`), note('automatic'),
      h('span.left', h('strong', percent(one.percent / 100)), ` · ${left}`)),
    bar([one.is_blocked ? 'warn' : 'info', one.percent / 100]),
    h('div', note(`${bytes(one.bytes_done)} copied`,
                  one.is_blocked ? '; no disk is available for some of the copies'
                                 : one.rate > 0 && ` at ${rate(one.rate)}`)));
}

function jobs({status, servers, rebuild}) {
  const safe = isCurrent() ? servers.filter(server => server.safe_to_power_off) : [];
  const running = status.jobs.filter(isRunning);
  // While a failed disk is being replaced, its drain shows the same work.
  const hasRebuild = rebuild?.disks.some(disk => !running.some(one => one.targets.includes(disk)));
  const [rows, more] = firstOf('jobs',
    [...hasRebuild ? [rebuilding(rebuild)] : [], ...running.map(job), ...safe.map(powerOff)]);
  // Always an element: the ones behind it keep their places, and so the focus.
  return rows.length ? card('jobs', 'Jobs', null, h('ul', rows), more) : h('section', {hidden: ''});
}

// ---- capacity and graphs ----

// The parts of a disk, which add up to its size.
function partsOf(disk) {
  const {bytes_total: total, bytes_used: used} = disk;
  const files = Math.min(disk.bytes_cairn, used), moved = Math.min(disk.bytes_moved, used - files);
  const reserve = Math.min(disk.bytes_reserve, total - used);
  return {files, moved, reserve, other: used - files - moved,
          [/^drain/.test(disk.condition) ? 'leaving' : 'free']: total - used - reserve};
}

const PARTS = [['files', 'info', 'Files, with replicas'], ['moved', 'moved', 'Moved copies'],
               ['other', 'other', 'Overhead, other data'], ['leaving', 'leaving', 'Free on drained disks'],
               ['reserve', 'quiet', 'Reserved'], ['free', 'free', 'Free']];

function forecast(growth, room) {
  if (!growth) return 'Available after one day';
  const days = room / growth.bytes_a_day;
  return growth.bytes_a_day <= 0 ? 'Not growing'
    : days > 365 ? 'Capacity for over a year' : `Full in ${duration(days * 86400000)}`;
}

function capacity({status, servers, growth}) {
  const disks = servers.flatMap(server => server.disks).filter(disk => disk.is_up);
  const total = sum(disks, 'bytes_total'), parts = disks.map(partsOf);
  const shown = PARTS.filter(([key]) => sum(parts, key) > 0);
  const replicas = status.room.replicas || 1, room = status.room.free_bytes;
  const onClass = status.room.classes.length > 0 ? ` in class ${status.room.class}` : '';
  const row = (kind, name, value) => h('div', h(`dt.${kind}`, name), h('dd', value));
  return card('capacity', 'Capacity', `${bytes(total)} raw, on disks that are up`,
    room === null ? h('p.large', 'Not known', note(' while disks are down')) :
      h('p.large', bytes(room), note(` free with ${plural(replicas, 'replica')}${onClass}`)),
    bar(...shown.map(([key, kind]) => [kind, sum(parts, key) / total])),
    h('dl.rows', shown.map(([key, kind, name]) => row(`swatch.${kind}`, name, bytes(sum(parts, key)))),
      status.room.classes.map(c => row('', `Free: ${c.class}`,
        c.free_bytes === null ? 'Not known' :
        c.needs ? `None: ${c.needs}` : `${bytes(c.free_bytes)} of ${bytes(c.total_bytes)}`)),
      status.room.unusable_bytes > 0 && row('', 'Unusable', bytes(status.room.unusable_bytes)),
      status.cold.bytes > 0 && row('', 'Cold', `${bytes(status.cold.bytes)}; saves ${
        bytes(Math.max(0, status.cold.replica_bytes - status.cold.part_bytes))}`),
      row('', 'In the trash', `${bytes(status.trash.bytes)}, ${plural(status.trash.names, 'file')}`),
      status.snapshots.count > 0 && row('', 'Held by snapshots', bytes(status.snapshots.held_bytes)),
      row('', 'Files', count(status.meta.files)),
      row('', 'Directories', count(status.meta.directories)),
      room !== null && row('', growth ? `Trend over ${duration(growth.span_ms)}` : 'Trend',
          forecast(growth, room * replicas))));
}

const GRAPHS = [
  {title: 'Throughput', format: rate, base: 1024, least: 1024,
   series: [['write', 'Write'], ['read', 'Read'], ['resync', 'Rebuild']]},
  {title: 'Operations per second', format: count, base: 1000, least: 10,
   series: [['calls', 'All'], ['errors', 'Failed']]},
  {title: 'Latency', format: latency, decades: 4, least: 10000,
   series: [['mean_us', 'Mean'], ['p99_us', '99th percentile']]},
];

function graphs({history}) {
  const spanMs = Math.min(page.historyMs, Math.max(60000, history[0]?.age_ms ?? 0));
  return GRAPHS.map(spec => graph(spec, history, spanMs, page.pointer, page.receivedAt));
}

const SPACE = {id: 'space', title: 'Raw capacity', format: bytes, base: 1024, least: 1024,
               series: [['used', 'Used, with replicas'], ['size', 'Total']]};

// All that is known, whatever the other graphs show.
const space = ({space: points}) =>
  graph(SPACE, points, Math.max(60000, points[0]?.age_ms ?? 0), page.pointer, page.receivedAt);

const SPANS = [[HOUR_MS / 12, '5 min'], [HOUR_MS, 'Hour'], [24 * HOUR_MS, 'Day'],
               [7 * 24 * HOUR_MS, 'Week'], [30 * 24 * HOUR_MS, 'Month']];
const spans = () => SPANS.map(([ms, name]) =>
  h('button', {'data-span': ms, 'aria-pressed': page.historyMs === ms}, name));

// ---- what takes the space ----

function usageTable({bytes: total, files, entries, is_whole}) {
  const [shown, more] = firstOf('usage', entries);
  const rest = (name, all) => Math.max(all - sum(shown, name), 0);
  const path = page.trail.map(({name}) => `${name}/`).join('');
  const row = (name, size, number, commands) => [name,
    h('span.meter', bar(['info', size / total]), percent(size / total || 0)), bytes(size), count(number),
    commands];
  const rows = shown.map(one => row(
    one.dir ? h('button.link', {'data-dir': one.dir, 'data-name': one.name}, `${one.name}/`) : one.name,
    one.bytes, one.files, one.dir && offer(path + one.name, directoryCommands(path + one.name))));
  if (rest('files', files) > 0) rows.push(row(note('All others'), rest('bytes', total), rest('files', files)));
  const columns = [['Name', 'name'], ['Share', 'wide'], ['Size', 'number'], ['Files', 'number.spare'],
                   COMMANDS];
  return [rows.length ? table(columns, rows) : note('This directory is empty.'),
          !is_whole && h('p.note', 'Only the first 100,000 entries of this directory were examined.'), more];
}

function usage() {
  const {state, why, bytes: total} = page.usage ?? {state: 'waiting'};
  if (state === 'refused')
    return card('usage', 'Usage by directory', null,
      h('p.note', 'The key of the dashboard is not allowed to see file names. To allow this, run ',
        h('code', 'sudo cairn client add web-names --watch --names --print-key'),
        ', put that key into /etc/cairn/web.env as CAIRN_KEY, and restart cairn-web.'));
  const trail = page.trail.map(({name}, i) =>
    h(i + 1 < page.trail.length ? 'button.link' : 'strong', {'data-depth': i + 1}, i ? `${name}/` : 'cairn:/'));
  return card('usage', 'Usage by directory', total != null && `${bytes(total)}, excluding replicas`,
    h('p.trail', trail),
    state === 'listed' ? usageTable(page.usage)
      : note(state === 'failed' ? `The directory cannot be listed: ${why}.` : 'Waiting for the cluster.'));
}

// ---- chunkservers ----

const fullness = disk =>
  Math.max(disk.bytes_used / disk.bytes_total || 0, disk.inodes_percent / 100);
const rankOf = state => Object.keys(STATES).indexOf(state);

function stateOf(disk) {
  if (!disk.is_up && disk.condition === 'draining') return 'down';
  if (disk.condition !== 'active') return disk.condition in STATES ? disk.condition : 'down';
  return disk.is_full ? 'full' : disk.is_slow ? 'slow' : 'active';
}

const worstOf = server => server.disks.map(stateOf).sort((a, b) => rankOf(a) - rankOf(b))[0];

const machineOf = server => server.address.replace(/:\d+$/, '');

// Without classes, every disk would say "default".
const hasClasses = () => page.data.last.status.room.classes.length > 0;

function diskTable(servers) {
  const columns = [['Disk', 'name'], ['State'], ['Used', 'wide'], ['Free', 'number.spare'],
                   ['Read', 'number.spare'], ['Write', 'number.spare'], ['Busy', 'number.spare'],
                   ['Latency', 'number.spare'], COMMANDS];
  return table(columns, servers.flatMap(server => sorted(server.disks).map(disk => [
    [disk.id, hasClasses() && h('span.class', {title: 'Class of the disk'}, disk.class), note(disk.place),
     h('span.note.device', [machineOf(server), disk.device].filter(Boolean).join(' · '))],
    stateBadge(stateOf(disk)),
    h('span.meter', bar([disk.is_full ? 'warn' : disk.is_up ? 'info' : 'other', fullness(disk)]),
      percent(fullness(disk))),
    bytes(disk.is_up ? disk.bytes_total - disk.bytes_used : null), figure(rate, disk.read),
    figure(rate, disk.write), figure(percent, disk.busy && Math.min(disk.busy, 1)),
    figure(latency, disk.mean_us), offer(`disk ${disk.id}`, diskCommands(server, disk))])));
}

function tile(disk) {
  const state = stateOf(disk), [tone, shape, word] = STATES[state];
  const isBusy = state === 'active' && disk.busy >= 0.8;
  return h(`span.tile.${state === 'active' ? 'level' : tone}`,
    {title: `${disk.id}${hasClasses() ? ` (${disk.class})` : ''}: ${word}, ${percent(fullness(disk))} used`,
     style: `--level:${Math.floor(fullness(disk) * 100)}%`},
    state !== 'active' && icon(shape), isBusy && icon('dot'));
}

function serverButton(server) {
  const worst = worstOf(server), alike = server.disks.filter(disk => stateOf(disk) === worst);
  const [tone, , word] = STATES[worst];
  const used = percent(sum(server.disks, 'bytes_used') / sum(server.disks, 'bytes_total') || 0);
  const text = worst === 'active' ? used
    : alike.length < server.disks.length ? `${alike.length} ${word.toLowerCase()}` : word;
  return h(`button.server.${worst === 'active' ? '' : tone}`, {'data-server': server.id},
    h('span.name', h('strong', server.id), h('span', text)),
    h('span.tiles', {'aria-hidden': true}, sorted(server.disks).map(tile)));
}

function tileLegend() {
  const sample = (tone, shape, word) =>
    h('span', h(`span.tile.${tone}`, {style: '--level:40%'}, shape && icon(shape)), word);
  return h('p.key', sample('level', null, 'A disk and its usage'), sample('level', 'dot', 'Busy'),
    ['full', 'slow', 'draining', 'maintenance', 'drained', 'down'].map(s => sample(...STATES[s])));
}

function chunkservers({servers}) {
  const disks = servers.flatMap(server => server.disks);
  const summary = `${plural(servers.length, 'server')}, ${plural(disks.length, 'disk')}`;
  if (disks.length <= TABLE_DISKS)
    return card('servers', 'Chunkservers', summary,
                disks.length ? diskTable(sorted(servers)) : note('No chunkserver has joined yet.'));
  const [shown, more] =
    firstOf('servers', sorted(servers).sort((a, b) => rankOf(worstOf(a)) - rankOf(worstOf(b))));
  return card('servers', 'Chunkservers', `${summary}; servers with problems first`,
              h('div.servers', shown.map(serverButton)), more, tileLegend());
}

function showDetails() {
  const heading = (title, summary) =>
    h('h2', {id: 'details-title'}, title, h('small', summary), h('button', {'data-close': ''}, 'Close'));
  if (page.offer)
    return update(element('details'), heading(`Commands for ${page.offer.title}`, 'to run on a server'),
                  commandList(page.offer.commands));
  const server = page.data.last?.servers.find(one => one.id === page.server);
  update(element('details'),
    heading(page.server, !server ? 'was removed' : !isCurrent() ? 'stale data'
      : `${server.address}, release ${server.release || 'unknown'}`),
    server && diskTable([server]));
}

// ---- protection ----

const COPIES = {snapshot: 'Snapshot', mirror: 'Mirror', offsite: 'Off-site backup'};

// A kind of copy that no directory has is a choice, and gets no colour.
const isUsed = ({current, limited}) => current.directories + limited.directories > 0;

function copyCell({state, age_ms, remark}, total) {
  if (state === 'none')
    return [badge(isUsed(total) ? 'bad' : 'quiet', 'cross', 'None'), remark && note(remark)];
  if (age_ms == null) return badge('warn', 'alert', sentence(remark));
  return [badge(...state === 'current' ? ['good', 'check'] : ['warn', 'alert'], ago(age_ms)),
          remark && note(remark)];
}

// Green only if every file of the directory survives the loss of a server.
function survivesCell({at_least, by_policy, text}) {
  const mark = by_policy.disks <= 0 ? ['bad', 'cross']
    : at_least.servers <= 0 ? ['warn', 'alert'] : ['good', 'check'];
  return badge(...mark, sentence(text));
}

const quotaCell = quota => !quota ? h('span.idle', 'None')
  : [quota.bytes_max ? bytes(quota.bytes_max) : plural(quota.files_max, 'file'),
     quota.is_shared && note('shared')];

function protection({protection: report}) {
  if (!report)
    return card('protection', 'Protection', null, note('Not known. For the reason, run ',
                                                       h('code', 'sudo cairn protection')));
  const kinds = Object.keys(COPIES);
  const gaps = one => (one.survives.by_policy.disks <= 0) * kinds.length +
    kinds.filter(kind => one[kind].state !== 'current').length;
  const [shown, more] = firstOf('protection',
    [...report.directories].sort((a, b) => gaps(b) - gaps(a) || byName(a.path, b.path)));
  const columns = [['Directory', 'name'], ['Size', 'number'], ['Survives'],
                   ...kinds.map(kind => [COPIES[kind]]), ['Quota', 'number']];
  // A phone has no room for the heads, so each cell carries its own.
  const labelled = (cell, i) => i ? [h('span.label', columns[i][0]), h('span', cell)] : cell;
  const rows = shown.map(one => [
    [one.path, one.remark && note(one.remark)], bytes(one.bytes),
    [survivesCell(one.survives), note(one.storage)],
    ...kinds.map(kind => copyCell(one[kind], report.totals[kind])), quotaCell(one.quota)].map(labelled));
  const notes = [...report.is_whole ? []
    : ['Some directories or exports are not listed. To see all, run: cairn protection'], ...report.notes];
  return card('protection', 'Protection', 'top-level directories and exports, least protected first',
    table(columns, rows), more, h('ul.note', notes.map(text => h('li', text))));
}

// ---- clients, quotas, snapshots, metaservers, safety, changes ----

function clients(last) {
  const [shown, more] = firstOf('clients', [...last.clients].sort(
    (a, b) => b.weight - a.weight || byName(a.name, b.name)));
  const columns = [['Client', 'name'], ['Read', 'number'], ['Write', 'number'],
                   ['Ops/s', 'number'], ['Latency', 'number.spare'], ['Busiest file', 'name.spare'],
                   COMMANDS];
  const where = one => one.name.includes(one.mount) ? null : one.mount ?? 'a tool';
  const rows = shown.map(one => [
    [one.name, where(one) && note(where(one))], figure(rate, one.read), figure(rate, one.write),
    figure(count, one.calls), figure(latency, one.mean_us),
    one.heard_ms > 3000 ? note(`no contact for ${duration(one.heard_ms)}`)
      : [one.busiest_file, one.busiest_uid != null && note(`uid ${one.busiest_uid}`)],
    offer(one.name, sessionCommands(one))]);
  return card('clients', 'Clients', rows.length > 0 && `${count(last.clients.length)}, by load`,
              rows.length ? table(columns, rows) : note('No client has mounted the cluster.'), more);
}

// Also those that are switched off. Those with a problem first, then the longest away.
function knownClients({known_clients: all, clients: sessions}) {
  const awayMs = one => one.sessions ? 0 : one.seen_age_ms ?? Number.MAX_SAFE_INTEGER;
  const [shown, more] = firstOf('known', [...all].sort(
    (a, b) => b.is_refused - a.is_refused || awayMs(b) - awayMs(a) || byName(a.name, b.name)));
  const columns = [['Client', 'name'], ['Release'], ['Last seen', 'number'], COMMANDS];
  const releaseOf = one => sessions.find(its => its.client === one.name)?.release ?? one.release;
  const rows = shown.map(one => [
    [one.name, (one.watches || one.only !== '') && note(one.watches ? 'watch-only' : `restricted to ${one.only}`)],
    one.is_refused ? badge('warn', 'alert', 'Too old') : releaseOf(one) || '–',
    one.sessions ? badge('good', 'check', 'Now') : one.seen_age_ms == null ? 'Never' : ago(one.seen_age_ms),
    offer(one.name, clientCommands(one))]);
  return rows.length > 0 &&
    card('known', 'Known clients', `${count(all.length)} with their own key`, table(columns, rows), more);
}

const shareOf = quota => Math.max(quota.bytes_max ? quota.bytes / quota.bytes_max : 0,
                                  quota.files_max ? quota.files / quota.files_max : 0);

function quotas({quotas: all}) {
  const [shown, more] = firstOf('quotas', [...all].sort((a, b) => shareOf(b) - shareOf(a)));
  const columns = [['Directory', 'name'], ['Used', 'wide'], ['Size', 'number.spare'],
                   ['Files', 'number.spare'], COMMANDS];
  const of = (format, used, limit) => [format(used), limit && note(`of ${format(limit)}`)];
  const rows = shown.map(one => [
    one.path,
    h('span.meter', bar([shareOf(one) >= 0.9 ? 'warn' : 'info', Math.min(shareOf(one), 1)]),
      percent(shareOf(one))),
    of(bytes, one.bytes, one.bytes_max), of(count, one.files, one.files_max),
    offer(one.path, directoryCommands(one.path))]);
  return rows.length > 0 &&
    card('quotas', 'Quotas', `${count(all.length)}, fullest first`, table(columns, rows), more);
}

function users({largest_users: all}) {
  const columns = [['User', 'name'], ['On disks', 'number'], ['Size', 'number'],
                   ['Files', 'number.spare'], ['In trash', 'number.spare']];
  const rows = all.map(one => [
    [one.name ?? `uid ${one.uid}`, one.export_id > 0 && note(`in ${one.export ?? 'an export'}`)],
    bytes(one.disk_bytes), [bytes(one.bytes), one.bytes_max && note(`of ${bytes(one.bytes_max)}`)],
    count(one.files), bytes(one.trash_bytes)]);
  return rows.length > 0 && card('users', 'Largest users', 'by space on disks', table(columns, rows));
}

function snapshots({snapshots: all}) {
  const [shown, more] = firstOf('snapshots', [...all].sort((a, b) => b.held_bytes - a.held_bytes));
  const columns = [['Directory', 'name'], ['Newest', 'number'], ['Snapshots', 'number.spare'],
                   ['Held', 'number'], COMMANDS];
  const schedule = ({keeps}) => {
    const parts = Object.entries(keeps).filter(([, kept]) => kept).map(([kind, kept]) => `${kept} ${kind}`);
    return parts.length ? `keeps ${parts.join(', ')}` : 'no schedule';
  };
  const rows = shown.map(one => [
    [one.path, note(schedule(one))], one.count ? ago(one.newest_age_ms) : '–', count(one.count),
    bytes(one.held_bytes), offer(one.path, directoryCommands(one.path))]);
  return rows.length > 0 &&
    card('snapshots', 'Snapshots', `${count(sum(all, 'count'))} in total`, table(columns, rows), more);
}

function metaservers({metaservers: list, last}) {
  const meta = isCurrent() ? last.status.meta : null;
  const rows = list.map(one => {
    const known = meta && last.status.metaservers.find(other => other.id === one.id);
    const lag = known && Math.max(meta.commit_index - known.match_index, 0);
    return [[one.id ? `m${one.id}` : '?', one.machine && ` on ${one.machine}`, note(one.address)],
            !one.up ? stateBadge('down')
              : one.id === meta?.leader ? badge('good', 'check', h('b', 'Leader'))
              : lag > LAG_ENTRIES ? badge('info', 'slow', 'Catching up')
              : badge('good', 'check', meta ? 'Follower' : 'Up'),
            one.id > 0 && offer(`m${one.id}`, metaserverCommands(one))];
  });
  return card('metaservers', 'Metaservers', meta ? null : page.failure ? 'stale data' : 'no leader',
              table([['Server', 'name'], ['State'], COMMANDS], rows));
}

// This and the next five return [tone, text].
function redundancy({unavailable, full}, text) {
  if (text) return [unavailable ? 'bad' : 'warn', text.replace(' %', '\u00a0%')];
  return full ? ['good', 'All copies in sync'] : ['', 'No disks yet'];
}

// Of a periodic duty. Health has this code when it is overdue.
function duty(ageMs, code, never = 'Not yet') {
  const isDue = page.data.problems.some(one => one.code === code);
  return [isDue ? 'warn' : ageMs == null ? '' : 'good', ageMs == null ? never : ago(ageMs)];
}

// Of one kind of copy. It is green only if each directory has a current one.
function coverage(report, kind) {
  if (!report?.is_whole) return ['', 'Not known'];
  const {current} = report.totals[kind], all = report.directories.length;
  if (!isUsed(report.totals[kind])) return ['', 'None'];
  return [current.directories === all ? 'good' : 'warn',
          `${count(current.directories)} of ${count(all)} ${all === 1 ? 'directory' : 'directories'}`];
}

// Of a cluster that is not the primary: its own copy.
function mirror(copy) {
  const [state, age] = duty(copy.age_ms, 'MIRROR_LATE', 'None');
  if (copy.age_ms == null) return [state, age];
  return [copy.is_complete ? state : 'warn', age, `${copy.is_complete ? '' : ', incomplete'}; ${copy.scope}`];
}

function damage({checked, replicas}) {
  if (checked.damaged_files) return ['bad', `${plural(checked.damaged_files, 'file')} damaged`];
  if (replicas.lost_chunks) return ['bad', `${plural(replicas.lost_chunks, 'chunk')} lost`];
  return duty(checked.files_age_ms, 'CHECK_DUE');
}

function alerts({alert_senders: senders}) {
  const names = list => list.map(one => one.machine).join(', ');
  const broken = senders.filter(one => one.state !== 'works');
  if (broken.length) return ['warn', `Not sent by ${names(broken)}`];
  return senders.length ? ['good', `Sent by ${names(senders)}`]
    : ['', ['None ', offer('alerts', [['Get an email whenever the health changes',
                                       'sudo cairn alert set --mail ADDRESS']])]];
}

// The status does not say whether the degraded data is cold, so there is no tick while any is.
function stripe({cold: {spare_disks: spare}, replicas: {under, unavailable}}) {
  if (spare < 0) return ['bad', 'Unreadable'];
  if (spare === 0) return ['warn', 'No redundancy left'];
  return under || unavailable ? ['warn', `Survives ${plural(spare, 'more disk failure')}`]
                              : ['good', `Survives ${plural(spare, 'disk failure')}`];
}

// Racks and zones are named only where the cluster has them, as in `cairn status`.
function survives({racks, zones, layouts}) {
  const kinds = ['disk', 'server', racks > zones && 'rack', zones > 1 && 'zone'].filter(Boolean);
  return layouts.map(({layout, now, placed, wanted}) => {
    const counts = kinds.map(kind => plural(now[`${kind}s`], kind));
    const isLow = Object.keys(now).some(kind => now[kind] < Math.max(placed[kind], wanted[kind]));
    const name = `With ${layout}`;
    return now.disks < 0 ? [name, 'bad', 'Partly unavailable']
      : now.disks === 0 ? [name, isLow ? 'warn' : '', 'No redundancy']
      : [name, isLow ? 'warn' : '', `Survives the loss of ${counts.slice(0, -1).join(', ')} or ${counts.at(-1)}`];
  });
}

function safety({status, servers, protection: report, redundancy: degraded}) {
  const {scrub_percent, scrub_age_ms} = status.checked;
  const shapes = {good: 'check', warn: 'alert', bad: 'cross'};
  const row = (name, tone, ...text) =>
    h('div', h('dt', name), h(`dd.${tone}`, tone && icon(shapes[tone]), text));
  const releases = new Set([...servers, ...status.metaservers].map(one => one.release));
  return card('safety', 'Data safety', null, h('dl.rows',
    row('Redundancy', ...redundancy(status.replicas, degraded)),
    status.cold.bytes > 0 && row('Weakest stripe', ...stripe(status)),
    ...survives(status.tolerance).map(one => row(...one)),
    row('Default replicas', '', status.replicas.wanted),
    row('Scrub', '', `${scrub_percent}\u00a0% of this pass`,
        scrub_age_ms != null && `; last pass ${ago(scrub_age_ms)}`),
    row('File check', ...damage(status)),
    row('Metadata backup', ...duty(status.backups.metadata_age_ms, 'BACKUP_OLD')),
    row('Scheduled snapshots', ...coverage(report, 'snapshot')),
    row('Off-site backup', ...coverage(report, 'offsite')),
    status.mirror.role === 'primary' ? row('Standby site', ...coverage(report, 'mirror'))
      : row(`Mirror (${status.mirror.role})`, ...mirror(status.mirror)),
    row('Alerts', ...alerts(status)),
    row('Release', '', [...releases].filter(Boolean).join(', '))));
}

function changes(data) {
  const [shown, more] = firstOf('changes', data.changes);
  const mark = ({health, is_over}) => is_over ? badge('good', 'check')
    : health === 'HEALTH_OK' ? badge('quiet', 'dot')
    : badge(HEALTH[health].tone, HEALTH[health].shape);
  return card('changes', 'Recent events', null,
    shown.length ? h('ol', shown.map(one => h('li', note(ago(one.age_ms)), mark(one),
      h('span', one.is_over && 'Resolved: ', one.text,
        one.times > 1 && note(` (${count(one.times)} times in ${duration(one.span_ms)})`)))))
      : note('No events yet.'), more);
}

// ---- the whole ----

function showFigures() {
  const {data} = page, {last} = data;
  const ageMs = last && last.age_ms + Date.now() - page.receivedAt;
  update(element('age'), isCurrent() ? badge('good', 'dot', 'Live')
    : last && badge('warn', 'alert', `Stale for ${duration(ageMs)}`));
  update(element('guide'), data.guide.url ? h('a', {href: data.guide.url, rel: 'noreferrer'}, 'Health codes')
    : ['The health codes are explained in ', h('code', data.guide.path)]);
  update(element('spans'), last && spans());
  update(element('cluster'), last && `cluster ${last.status.cluster.slice(0, 8)}`);
  const isTall = last?.servers.length + last?.clients.length > 16; // the left column
  element('figures').className = page.failure ? 'old lost' : isCurrent() ? '' : 'old';
  update(element('figures'), !last ? metaservers(data) : [
    h('p.old-notice', isCurrent() ? {hidden: ''} : {}, icon('alert'),
      `The figures below are stale: they are from ${clock(Date.now() - ageMs)}, ${ago(ageMs)}.`),
    jobs(last),
    h('div.load', capacity(last), graphs(data)),
    protection(last),
    h('div.halves', space(data), usage()),
    h('div.columns', h('div', chunkservers(last), clients(last), quotas(last), users(last),
                       snapshots(last)),
      h('div', metaservers(data), safety(last), knownClients(last), isTall && changes(data))),
    !isTall && changes(data)]);
}

function show() {
  showVerdict();
  if (page.data) showFigures();
  if (element('details').open) showDetails();
}

// Not a relative URL: fetch refuses one while the address of the page has the token in it.
const get = path => fetch(new URL(`api/v1/${path}`, location.origin + location.pathname),
                          {signal: AbortSignal.timeout(PATIENCE_MS)});

// After a failure the last listing stays. The verdict tells why.
async function fetchUsage() {
  const {dir} = page.trail.at(-1);
  const listing = await get(`usage?dir=${dir}`).then(reply => reply.json()).catch(() => null);
  if (listing?.state && dir === page.trail.at(-1).dir) page.usage = listing;
}

async function goTo(trail) {
  Object.assign(page, {trail, usage: null});
  page.opened.delete('usage');
  await fetchUsage();
  // The first request has only ordered the listing.
  if (page.usage?.state === 'waiting') await new Promise(go => setTimeout(go, 100)).then(fetchUsage);
  show();
}

async function poll() {
  try {
    const reply = await get(`overview?history_ms=${page.historyMs}`);
    if (!reply.ok)
      throw new Error(reply.status === 401 ? 'The service refuses the token. Run: cairn web --print-url'
                                           : `The service replies with HTTP status ${reply.status}.`);
    Object.assign(page, {data: await reply.json(), receivedAt: Date.now(), failure: null});
    if (page.data.is_current) await fetchUsage();
  } catch (error) {
    if (Date.now() - page.receivedAt > PATIENCE_MS)
      page.failure = error.name === 'Error' ? error.message
        : 'The cluster may be healthy. Check the cairn-web service and the network.';
  }
  setTimeout(poll, POLL_MS);
  show();
}

document.addEventListener('click', event => {
  const button = event.target.closest('button');
  const {list, span, server, close, dir, name, depth, offer: offered, copy: copies} = button?.dataset ?? {};
  if (list && !page.opened.delete(list)) page.opened.add(list);
  if (dir) goTo([...page.trail, {name, dir}]);
  if (depth) goTo(page.trail.slice(0, depth));
  if (span) page.historyMs = Number(span);
  if (close != null) element('details').close();
  if (copies != null) copy(button.previousSibling);
  if (server || offered) {
    Object.assign(page, {server, offer: offered && JSON.parse(offered), copied: null});
    showDetails();
    if (!element('details').open) element('details').showModal();
  }
  if (list || span || copies != null) show();
});

function point(at) {
  if (at === page.pointer || !page.data) return;
  page.pointer = at == null ? null : Math.min(Math.max(at, 0), 1);
  showFigures();
}

document.addEventListener('pointermove', event => {
  const box = event.target.closest?.('.plot')?.getBoundingClientRect();
  point(box ? (event.clientX - box.left) / box.width : null);
});
document.addEventListener('focusout', () => point(null));
document.addEventListener('keydown', event => {
  const step = {ArrowLeft: -0.02, ArrowRight: 0.02}[event.key];
  if (step && event.target.matches('.plot')) point((page.pointer ?? 1) + step);
});

poll();
