# A Sidekiq producer and job; ../programs_test.go describes their environment.
require "sidekiq"

Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN

class Job
  include Sidekiq::Worker
  HOLD = File.join(ENV.fetch("FOLDER"), "hold")

  def perform(n)
    hold(n)
    File.write(File.join(ENV.fetch("FOLDER"), "done"), "#{n}\n", mode: "a")
  end

  def hold(n)
    File.open(HOLD, File::WRONLY | File::APPEND) do |file|
      file.syswrite("#{n}\n")
      sleep 0.01 while file.stat.nlink.positive?
    end
  rescue Errno::ENOENT
    nil
  end
end

if ARGV == ["enqueue"]
  Integer(ENV.fetch("JOBS")).times do |n|
    Job.perform_async(n)
  rescue Redis::BaseConnectionError
    sleep 0.05
    retry
  end
end
