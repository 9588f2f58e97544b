#!/usr/bin/python3
"""A mail server that takes each mail, and appends its recipient and its subject to a file:  mail_sink.py FILE"""
import socket, sys


def serve(peer, out):
    recipient = b''
    peer.write(b'220 sink\r\n')
    while (line := peer.readline()) and not line.startswith(b'QUIT'):
        if line.startswith(b'RCPT'):
            recipient = line.split(b'<')[1].split(b'>')[0]
        if line.startswith(b'DATA'):
            peer.write(b'354 go on\r\n')
            while (line := peer.readline()) not in (b'.\r\n', b''):
                if line.startswith(b'Subject:'):
                    out.write(recipient + b' ' + line.rstrip() + b'\n')
        peer.write(b'250 ok\r\n')
    peer.write(b'221 bye\r\n')


with socket.create_server(('', 25)) as server, open(sys.argv[1], 'ab', 0) as mails:
    while True:
        with server.accept()[0] as connection, connection.makefile('rwb', 0) as stream:
            serve(stream, mails)
