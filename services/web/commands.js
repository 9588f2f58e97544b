// The commands that the page offers for its rows. It runs none: the operator copies them.
// Each function returns [[what it does, command]].

const hex = text => [...new TextEncoder().encode(text)]
  .map(byte => `\\x${byte.toString(16).padStart(2, '0')}`).join('');

// One word of bash. Users choose names, and root pastes them. A name of the API has \xNN for a byte
// that is no UTF-8, and so has $'...'.
export const word = text => /^[\w@%+=:,./-]+$/.test(text) ? text
  : `$'${text.replace(/\\(?!x[0-9a-f]{2})|['!\p{C}\p{Zl}\p{Zp}]/gu, hex)}'`;

const place = path => word(`cairn:${path}`);

export function diskCommands(server, disk) {
  const machine = word(server.id), name = word(disk.id);
  const directory = disk.place.startsWith('/') ? word(disk.place) : 'DIRECTORY';
  return [
    [`Replace the disk. Mount the new disk, and run on ${server.id}`, `sudo cairn disk replace ${name} ${directory}`],
    ['Drain the disk: move its data to the other disks', `sudo cairn disk drain ${name}`],
    ['Scrub the disk: verify all its data', `sudo cairn scrub ${name} --wait`],
    [`Before a reboot of ${server.id}`, `sudo cairn server maintenance ${machine} --wait`],
    ['After the reboot', `sudo cairn server maintenance ${machine} --off --wait`],
    [`Remove ${server.id} permanently`, `sudo cairn server retire ${machine}`]];
}

export const metaserverCommands = ({id}) => [
  ['Make this metaserver the leader', `sudo cairn meta transfer m${id}`],
  ['Show all metaservers', 'sudo cairn meta ls']];

export const jobCommands = ({job, state}) => [
  ['Show why the job is waiting or blocked', `sudo cairn job show ${job} --blocked`],
  state === 'paused' ? ['Resume the job', `sudo cairn job resume ${job}`] : ['Pause the job', `sudo cairn job pause ${job}`],
  ['Cancel the job', `sudo cairn job cancel ${job}`]];

export const sessionCommands = ({session}) => [
  ['See which users and files cause the load', 'sudo cairn top'],
  ['Evict this session. Its unwritten data is lost', `sudo cairn client evict ${session}`]];

export const clientCommands = ({name}) => [
  ['Create a new join line for this client', `sudo cairn client add ${word(name)}`],
  ['Revoke its key, and end its mounts', `sudo cairn client remove ${word(name)}`]];

export const directoryCommands = path => [
  ['List the directory', `sudo cairn ls ${place(path)}`],
  ['Set its quota', `sudo cairn quota set ${place(path)} --size SIZE`],
  ['Take a snapshot now', `sudo cairn snapshot create ${place(path)} NAME`],
  ['List its snapshots', `sudo cairn snapshot ls ${place(path)}`]];
