# Uses the cache store of Rails against $REDIS_URL.
require "logger"
require "active_support"
require "active_support/core_ext"

def expect(want, got)
  raise "got #{got.inspect}, want #{want.inspect}" unless want == got
end

cache = ActiveSupport::Cache.lookup_store(
  :redis_cache_store,
  url: ENV.fetch("REDIS_URL"), namespace: "app", read_timeout: 100, error_handler: ->(exception:, **) { raise exception }
)
page = { body: "ü" * 10_000 }
expect page, cache.fetch("page", expires_in: 1.hour) { page }
expect page, cache.fetch("page") { raise "not cached" }
expect false, cache.write("page", 1, unless_exist: true)
cache.write_multi({ "n/1" => 1, "n/2" => 2 })
expect({ "n/2" => 2 }, cache.read_multi("n/2", "none"))
expect 5, cache.increment("hits", 5, expires_in: 1.hour)
cache.delete_matched("n/*")
expect false, cache.exist?("n/1")
cache.clear
expect nil, cache.read("page")
puts "passed"
