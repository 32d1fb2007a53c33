"""A program on another machine, with only the standard library: it writes, queries and resumes a watch over TLS.

It prints a line when the campaign must act, and then waits for a line on standard input.
"""
import json
import socket
import ssl
import sys
import urllib.error
import urllib.parse
import urllib.request

URL, CA_FILE, TOKEN_FILE = sys.argv[1:]
TLS = ssl.create_default_context(cafile=CA_FILE)
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TLS))
READINGS = 2000
# More than the daemon may open files.
SILENT_CONNECTIONS = 700


def call(method, path, body=None, **query):
    with open(TOKEN_FILE) as file:
        headers = {"Authorization": "Bearer " + file.read().strip()}
    url = f"{URL}{path}?{urllib.parse.urlencode(query, quote_via=urllib.parse.quote)}"
    return OPENER.open(urllib.request.Request(url, body, headers, method=method), timeout=30)


def lines(answer):
    return (json.loads(line) for line in answer if line.strip())


def keys(**query):
    return [line["key"] for line in lines(call("GET", "/v1/keys", **query))]


def until_caught_up(watch):
    changed = []
    for line in watch:
        if line.get("notice") == "caught-up":
            return changed, line["cursor"]
        assert "notice" not in line, line
        changed.append(line["key"])
    raise AssertionError("the watch ended")


def ask_campaign(step):
    print(step, flush=True)
    sys.stdin.readline()


names = [f"readings/{i:05}" for i in range(READINGS)]
batch = "".join(json.dumps({"op": "put", "key": name, "value": "21.5"}) + "\n" for name in names)
written = list(lines(call("POST", "/v1/batch", batch.encode(), wait=1)))
assert len(written) == READINGS and all(line["written"]["durableOn"] for line in written)
assert call("GET", "/v1/keys/" + names[7]).read() == b"21.5"

assert keys(prefix="readings/") == names
assert keys(prefix="readings/", reverse="true", limit=10) == names[:-11:-1]
between = {"prefix": "readings/", "from": names[100], "before": names[160]}
assert keys(**between) == names[100:160]
assert [line["count"] for line in lines(call("GET", "/v1/keys", count="true", **between))] == [60]

answer = call("GET", "/v1/watch", prefix="alarms/", after="now")
watch = lines(answer)
until_caught_up(watch)
call("PUT", "/v1/keys/alarms/first", b"on")
change = next(watch)
assert change["key"] == "alarms/first", change
answer.close()

ask_campaign("restart")
watch = lines(call("GET", "/v1/watch", prefix="alarms/", after=change["cursor"]))
missed, _ = until_caught_up(watch)
assert missed == ["alarms/missed"], missed

address = urllib.parse.urlsplit(URL)
silent = [socket.create_connection((address.hostname, address.port)) for _ in range(SILENT_CONNECTIONS)]
call("PUT", "/v1/keys/alarms/crowded", b"on", wait=1)
assert next(watch)["key"] == "alarms/crowded"
ask_campaign("crowded")
assert next(watch)["key"] == "alarms/replicated"

ask_campaign("revoke")
try:
    assert next(watch, None) is None
except (ConnectionError, ssl.SSLError):
    pass
try:
    call("GET", "/v1/ready")
    raise AssertionError("a removed token works")
except urllib.error.HTTPError as error:
    assert error.code == 401, error
