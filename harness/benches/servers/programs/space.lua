-- Registers in a space of Tarantool, which syncs its log before a write returns.
--
-- Other fibers could see a write that still waits for the log, so one request runs at a time.
local fiber, socket = require('fiber'), require('socket')

box.cfg({ work_dir = arg[1], wal_mode = 'fsync', memtx_memory = 64 * 1024 * 1024, checkpoint_interval = 3 })
local space = box.schema.space.create('registers', { if_not_exists = true })
space:create_index('key', { if_not_exists = true })

-- After a clean stop, Tarantool 2.6 opens its last log again without `O_SYNC`, and a loss of power then takes acknowledged
-- writes. A checkpoint after a change makes it begin a new log.
space:replace({ 2 ^ 32, 'started' })
box.snapshot()

local function execute(key, new, old)
    local row = space:get(key)
    local held = row and row[2] or 'null'
    if new == '' then return 200, held end
    if old ~= '' and old ~= held then return 409, '' end
    return pcall(space.replace, space, { key, new }) and 200 or 500, ''
end

local turn = fiber.channel(1)
assert(socket.tcp_server('0.0.0.0', 8000, function(client)
    while true do
        local request = client:read('\r\n\r\n')
        if not request or request:sub(-4) ~= '\r\n\r\n' then return end
        local key, new, old = request:match('^%u+ /(%d+)/?(%w*)/?(%w*) ')
        turn:put(true)
        local status, body = execute(tonumber(key), new, old)
        turn:get()
        client:write(('HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s'):format(status, #body, body))
    end
end))
