# Runs Sidekiq jobs: three immediate jobs, one that fails once and is retried, and a scheduled job.
require "sidekiq"
require "sidekiq/api"
require "sidekiq/cli"
require "sidekiq/launcher"

SENT = Queue.new

class Mail
  include Sidekiq::Worker
  sidekiq_options queue: "apps:mails", retry: 3

  def perform(to, fails_once = false)
    if fails_once && Sidekiq.redis { |c| c.incr("apps:mails:failures") } == 1
      raise "no connection"
    end
    SENT << to
  end
end

def wait_until(what)
  (20 / 0.02).to_i.times { return if yield; sleep 0.02 }
  abort "#{what}: not within 20 s"
end

Sidekiq.logger.level = Logger::FATAL
Sidekiq.redis = { url: ARGV[0], size: 15 }
Mail.perform_bulk([["ann"], ["bob"], ["cid"]])
Mail.perform_async("dan", true)
Mail.perform_in(0.2, "eve")
abort "expected 4 queued jobs" unless Sidekiq::Queue.new("apps:mails").size == 4
Sidekiq.options.merge!(queues: ["apps:mails"], concurrency: 3, timeout: 5)
launcher = Sidekiq::Launcher.new(Sidekiq.options)
launcher.run
wait_until("a job to retry") { Sidekiq::RetrySet.new.size == 1 }
Sidekiq::RetrySet.new.retry_all
scheduled = Sidekiq::Scheduled::Enq.new # the launcher's own poller would take seconds
wait_until("5 mails") { scheduled.enqueue_jobs; SENT.size == 5 }
launcher.stop
names = Array.new(5) { SENT.pop }.sort
abort "sent: #{names}" unless names == %w[ann bob cid dan eve]
