# Registers in one file that each write replaces, with a thread for each connection and one lock.
#
# The new file is synced before it is renamed, and the folder afterwards. A failure before the rename changes nothing,
# and one after it ends the server. A start syncs the folder, since a kill may have come just after a rename.
require 'json'
require 'socket'

Thread.abort_on_exception = true
Dir.chdir(ARGV[0])
FOLDER = File.open('.')
FOLDER.fsync
$values = Dir.children('.').include?('values') ? JSON.parse(File.read('values')) : {}

def save(values)
  File.open('values.new', 'w') do |file|
    file.write(JSON.generate(values))
    file.fsync
  end
  File.rename('values.new', 'values')
rescue SystemCallError
  false
end

def execute(key, new = nil, old = nil)
  held = $values.fetch(key, 'null')
  return [200, held] unless new
  return [409, ''] if old && old != held

  changed = $values.merge(key => new)
  return [500, ''] unless save(changed)

  FOLDER.fsync
  $values = changed
  [200, '']
end

def serve(client, turn)
  while (request = client.gets("\r\n\r\n"))&.end_with?("\r\n\r\n")
    status, body = turn.synchronize { execute(*request.split[1].split('/').drop(1)) }
    client.write("HTTP/1.1 #{status} -\r\nContent-Length: #{body.size}\r\n\r\n#{body}")
  end
rescue Errno::ECONNRESET, Errno::EPIPE, Errno::ETIMEDOUT
  nil
ensure
  client.close
end

turn = Mutex.new
listener = TCPServer.new('0.0.0.0', 8000)
loop { Thread.new(listener.accept) { |client| serve(client, turn) } }
