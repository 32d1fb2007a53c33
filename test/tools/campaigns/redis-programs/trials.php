<?php
// The trials of PHP libraries. Each uses one server through A, and must see the result through B.

function soon(callable $read, $expected): void
{
    for ($tries = 100; ($found = $read()) !== $expected; $tries--) {
        if ($tries === 0) {
            throw new Exception(json_encode($found) . ' instead of ' . json_encode($expected));
        }
        usleep(50000);
    }
}

function sides(callable $make): array
{
    return array_map(function ($side) use ($make) {
        $redis = new Redis();
        $redis->connect('127.0.0.1', (int) getenv($side));
        $redis->auth(getenv('PASSWORD'));
        return $make($redis, getenv($side));
    }, ['A', 'B']);
}

function sessions(): void
{
    ini_set('session.save_handler', 'redis');
    ini_set('session.use_cookies', '0');
    ini_set('session.cache_limiter', '');
    ini_set('redis.session.locking_enabled', '1');
    // Each request must find the one before it, and its lock released.
    foreach ([0, 1, 0, 1] as $visits => $at) {
        [$redis, $port] = sides(fn (...$both) => $both)[$at];
        $isThere = fn () => [(string) $redis->get('PHPREDIS_SESSION:ann'), $redis->dbSize()];
        soon($isThere, $visits === 0 ? ['', 0] : ["visits|i:$visits;", 1]);
        session_save_path("tcp://127.0.0.1:$port?auth=" . getenv('PASSWORD'));
        session_id('ann');
        session_start();
        $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
        session_write_close();
    }
}

function symfony(): void
{
    require 'Symfony/Component/Cache/autoload.php';
    [$a, $b] = sides(fn ($redis) => new Symfony\Component\Cache\Adapter\RedisAdapter($redis, '', 60));
    $a->get('page', fn () => 'rendered');
    soon(fn () => $b->getItem('page')->get(), 'rendered');
    soon(fn () => $b->clear(), true);
    soon(fn () => $a->hasItem('page'), false);
}

function symfony_tags(): void
{
    require 'Symfony/Component/Cache/autoload.php';
    [$a, $b] = sides(fn ($redis) => new Symfony\Component\Cache\Adapter\RedisTagAwareAdapter($redis, 'app', 60));
    $a->save($a->getItem('page')->set('rendered')->tag('news'));
    $a->save($a->getItem('other')->set('kept')->tag('shop'));
    soon(fn () => [$b->getItem('page')->get(), $b->getItem('other')->get()], ['rendered', 'kept']);
    usleep(250000);
    soon(fn () => $b->invalidateTags(['news']), true);
    soon(fn () => [$a->hasItem('page'), $a->hasItem('other')], [false, true]);
    soon(fn () => $a->deleteItem('other'), true);
    soon(fn () => $b->hasItem('other'), false);
}

function laravel(): void
{
    require 'Illuminate/Cache/autoload.php';
    require 'Illuminate/Redis/autoload.php';
    [$a, $b] = $caches = sides(function ($_, $port) {
        $server = ['host' => '127.0.0.1', 'port' => (int) $port, 'password' => getenv('PASSWORD')];
        $manager = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => $server]);
        return new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($manager));
    });
    $passed = 0;
    for ($at = 0; $at < 10; $at++) {
        $passed += (int) (new Illuminate\Cache\RateLimiter($caches[$at % 2]))->attempt('ann', 3, fn () => true, 600);
        usleep(250000);
    }
    soon(fn () => $passed, 3);
    soon(fn () => [$a->add('page', 'rendered', 60), $a->add('page', 'again', 60)], [true, false]);
    soon(fn () => $b->get('page'), 'rendered');
    $lock = $a->lock('job', 60);
    soon(fn () => [$lock->get(), $lock->release()], [true, true]);
    soon(fn () => $b->lock('job', 60)->get(), true);
    $b->flush();
    soon(fn () => $a->get('page'), null);
}

$argv[1]();
