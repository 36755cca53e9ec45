# A Rack application (Rack is the interface that Rails uses). It accepts an upload, and serves an
# event stream that sends its second event only after a request for /go.
require 'digest'

GO = Queue.new

run lambda { |env|
  request = Rack::Request.new(env)
  case request.path
  when '/events'
    events = Enumerator.new do |to|
      to << "data: first\n\n"
      to << "data: #{GO.pop}\n\n"
    end
    [200, { 'Content-Type' => 'text/event-stream' }, events]
  when '/go'
    GO << 'second'
    [204, {}, []]
  else
    digest = Digest::SHA256.file(request.params['file'][:tempfile].path).hexdigest
    [200, { 'Content-Type' => 'text/plain' }, ["#{request.params['name']} #{digest}"]]
  end
}
