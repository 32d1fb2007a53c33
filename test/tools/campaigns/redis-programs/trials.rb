# The trials of Ruby libraries. Each uses one server through A, and must see the result through B.
require 'logger'
require 'rack'
require 'redis'

URLS = %w[A B].map { |side| "redis://:#{ENV['PASSWORD']}@127.0.0.1:#{ENV[side]}/0" }

def soon(expected)
  found = nil
  100.times do
    return if (found = yield) == expected
    sleep 0.05
  end
  raise "#{found.inspect} instead of #{expected.inspect}"
end

def redis_rack
  require 'rack/session/redis'
  app = lambda do |env|
    env['rack.session']['user'] = 'ann' if env['PATH_INFO'] == '/in'
    [200, {}, [env['rack.session']['user'].to_s]]
  end
  a, b = URLS.map do |url|
    Rack::MockRequest.new(Rack::Session::Redis.new(app, redis_server: url, expire_after: 60))
  end
  cookie = a.get('/in')['Set-Cookie'].split(';').first
  soon('ann') { b.get('/who', 'HTTP_COOKIE' => cookie).body }
end

def rack_attack
  require 'active_support/all'
  require 'rack/attack'
  Rack::Attack.throttle('all', limit: 3, period: 10**9) { 'ann' }
  app = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, []] }))
  statuses = Array.new(10) do |at|
    Rack::Attack.cache.store = Redis.new(url: URLS[at % 2])
    app.get('/').status.tap { sleep 0.25 }
  end
  soon([200] * 3 + [429] * 7) { statuses }
end

def rails_cache
  require 'active_support/all'
  fail_loudly = ->(exception:, **) { raise exception }
  a, b = URLS.map { |url| ActiveSupport::Cache::RedisCacheStore.new(url: url, error_handler: fail_loudly) }
  a.fetch('page', expires_in: 60) { 'rendered' }
  soon('rendered') { b.read('page') }
  [a, b].each { |side| side.increment('visits', 1, expires_in: 60) }
  soon('2') { a.read('visits', raw: true) }
  b.clear
  soon(nil) { a.read('page') }
end

send(ARGV[0])
