"""web_api.py URL TOKEN [CAIRN]: openapi.json is valid, and each reply fits it. With CAIRN, the replies are what the commands print."""
import json
import subprocess
import sys
import urllib.error
import urllib.request

import jsonschema

at, token = sys.argv[1:3]
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(path):
    try:
        reply = opener.open(urllib.request.Request(at + path, headers={'Authorization': f'Bearer {token}'}), timeout=20)
    except urllib.error.HTTPError as error:
        reply = error
    return reply.status, reply.headers.get_content_type(), reply.read()


def strict(schema):
    """As plain JSON Schema. A field that the file does not describe is an error here, though clients must accept new ones."""
    if not isinstance(schema, dict):
        return schema
    schema = {name: strict(value) for name, value in schema.items()}
    if schema.get('nullable'):
        schema['type'] = [schema['type'], 'null']
    if 'properties' in schema:
        schema['additionalProperties'] = False
    return schema


def shape(value):
    """Without what changes from one moment to the next."""
    if isinstance(value, dict):
        return {name: shape(one) for name, one in value.items() if name != 'text' and not name.endswith('_ms')}
    if isinstance(value, list):
        return [shape(one) for one in value]
    return value if isinstance(value, (str, bool)) else 0


api = json.loads(get('/api/v1/openapi.json')[2])
with open('/usr/share/openapi-specification/schemas/v3.0/schema.json', encoding='utf-8') as f:
    jsonschema.validate(api, json.load(f))
for path, methods in api['paths'].items():
    status, kind, body = get(path)
    schema = methods['get']['responses'][str(status)]['content'][kind]['schema']
    value = json.loads(body) if kind == 'application/json' else body.decode()
    jsonschema.Draft4Validator(strict({**schema, 'components': api['components']})).validate(value)

for name, words in {'status': 'status', 'servers': 'server ls', 'targets': 'disk ls', 'jobs': 'job ls', 'clients': 'client ls'}.items():
    if len(sys.argv) > 3:
        printed = json.loads(subprocess.check_output([sys.argv[3], *words.split(), '-o', 'json']))
        served = json.loads(get(f'/api/v1/{name}')[2])
        if name == 'clients':
            printed, served = ([one['name'] for one in both['sessions'] if one['mount']] for both in (printed, served))
        assert served and shape(printed) == shape(served), (name, printed, served)
