#!/usr/bin/env python3
"""An NFS client in user space, on libnfs. The tools of libnfs make no directories and take no locks.

usage: nfs_client.py URL put LOCAL REMOTE | get REMOTE LOCAL | lock REMOTE        put and get copy trees; lock does not wait"""
import ctypes as c
import os
import pathlib
import sys

PIECE = 1 << 19
WRITE_MAX = 3 << 10  # libnfs 4.0 cannot encode a larger request of NFS 4
DIRECTORY, TRY_LOCK = 2, 1


class Url(c.Structure):
    _fields_ = [('server', c.c_char_p), ('path', c.c_char_p)]


class Entry(c.Structure):
    _fields_ = [('next', c.c_void_p), ('name', c.c_char_p), ('inode', c.c_uint64), ('type', c.c_uint32)]


lib = c.CDLL('libnfs.so.13')
lib.nfs_init_context.restype = c.c_void_p
lib.nfs_get_error.restype = c.c_char_p
lib.nfs_parse_url_dir.restype = c.POINTER(Url)
lib.nfs_readdir.restype = c.POINTER(Entry)
nfs = c.c_void_p(lib.nfs_init_context())


def call(name, *arguments):
    result = getattr(lib, f'nfs_{name}')(nfs, *(os.fsencode(a) if isinstance(a, str) else a for a in arguments))
    if result < 0:
        sys.exit(f'{name} {arguments[0]}: {lib.nfs_get_error(nfs)}')
    return result


def handle(name, *arguments):
    result = c.c_void_p()
    call(name, *arguments, c.byref(result))
    return result


def put(local, remote):
    call('mkdir', remote)
    for path in pathlib.Path(local).iterdir():
        if path.is_dir():
            put(path, f'{remote}/{path.name}')
            continue
        file, data, at = handle('create', f'{remote}/{path.name}', os.O_WRONLY, 0o644), path.read_bytes(), 0
        while piece := data[at:at + WRITE_MAX]:
            at += call('pwrite', file, c.c_uint64(at), c.c_uint64(len(piece)), piece)
        call('close', file)


def get(remote, local):
    os.mkdir(local)
    directory, piece = handle('opendir', remote), c.create_string_buffer(PIECE)
    while entry := lib.nfs_readdir(nfs, directory):
        name = os.fsdecode(entry[0].name)
        if entry[0].type == DIRECTORY:
            get(f'{remote}/{name}', f'{local}/{name}')
            continue
        file = handle('open', f'{remote}/{name}', os.O_RDONLY)
        with open(f'{local}/{name}', 'wb') as out:
            while size := call('pread', file, c.c_uint64(out.tell()), c.c_uint64(PIECE), piece):
                out.write(piece[:size])
        call('close', file)


def lock(remote):
    file = handle('open', remote, os.O_RDWR)
    call('lockf', file, TRY_LOCK, c.c_uint64(1))  # it stays until the lease ends: libnfs 4.0 cannot close a locked file


url = lib.nfs_parse_url_dir(nfs, sys.argv[1].encode())[0]
call('mount', url.server, url.path)
{'put': put, 'get': get, 'lock': lock}[sys.argv[2]](*sys.argv[3:])
