"""The trials of Python libraries. Each uses one server through A, and must see the result through B."""
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import redis

URLS = [f"redis://:{os.environ['PASSWORD']}@127.0.0.1:{os.environ[side]}/0" for side in "AB"]


def soon(read, expected):
    for _ in range(100):
        found = read()
        if found == expected:
            return
        time.sleep(0.05)
    raise AssertionError(f"{found!r} instead of {expected!r}")


def flask_session():
    import flask
    from flask_session import Session

    def client(url):
        app = flask.Flask("shop")
        app.config.update(SESSION_TYPE="redis", SESSION_REDIS=redis.from_url(url))
        Session(app)
        app.add_url_rule("/in", "in", lambda: flask.session.setdefault("user", "ann"))
        app.add_url_rule("/who", "who", lambda: flask.session.get("user", "nobody"))
        return app.test_client(use_cookies=False)

    a, b = map(client, URLS)
    cookie = a.get("/in").headers["Set-Cookie"].split(";")[0]
    soon(lambda: redis.from_url(URLS[1]).dbsize(), 1)
    soon(lambda: b.get("/who", headers={"Cookie": cookie}).text, "ann")


def flask_caching():
    import flask
    from flask_caching import Cache

    config = {"CACHE_TYPE": "RedisCache"}
    a, b = (Cache(flask.Flask("shop"), config={**config, "CACHE_REDIS_URL": url}) for url in URLS)
    a.set_many({"page": "rendered", "other": [1]}, timeout=60)
    soon(lambda: b.get_many("page", "other"), ["rendered", [1]])
    assert not b.add("page", "again")
    b.clear()
    soon(lambda: a.get("page"), None)


def django_redis():
    from django.conf import settings

    settings.configure()
    from django_redis.cache import RedisCache

    a, b = sides = [RedisCache(url, {}) for url in URLS]
    a.set("visits", 0, 600)
    soon(lambda: b.get("visits"), 0)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda at: sides[at % 2].incr("visits"), range(200)))
    soon(lambda: [side.get("visits") for side in sides], [200, 200])
    with a.lock("job", timeout=60):
        soon(lambda: b.lock("job").locked(), True)
    soon(lambda: b.lock("job").locked(), False)
    b.clear()
    soon(lambda: a.get("visits"), None)


def limited(strategy):
    import limits

    storages = [limits.storage.RedisStorage(url) for url in URLS]
    sides = [getattr(limits.strategies, strategy)(storage) for storage in storages]
    passed = []
    for at in range(10):
        passed.append(sides[at % 2].hit(limits.parse("3/hour"), "ann"))
        time.sleep(0.25)
    assert passed == [True] * 3 + [False] * 7, passed


def limits_fixed():
    limited("FixedWindowRateLimiter")


def limits_moving():
    limited("MovingWindowRateLimiter")


def rq():
    from rq import Queue, SimpleWorker

    a, b = (Queue(connection=redis.from_url(url)) for url in URLS)
    job = a.enqueue("math.sqrt", 49)
    soon(lambda: b.count, 1)
    SimpleWorker([b], connection=b.connection).work(max_jobs=1)
    soon(lambda: job.result, 7)


globals()[sys.argv[1]]()
