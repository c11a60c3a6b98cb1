-- Registers in a space of Tarantool, over HTTP, with the requests of `register_server.py`.
--
-- Usage: tarantool_server.lua IP DATA WAL_DIR WAL_MAX_SIZE CHECKPOINT_INTERVAL CHECKPOINT_AT_START
local fiber = require('fiber')
local fio = require('fio')
local socket = require('socket')

local ip, data, wal_dir, wal_max_size, checkpoint_interval, checkpoint_at_start = unpack(arg)

assert(fio.mktree(fio.pathjoin(data, wal_dir)))
box.cfg({
    work_dir = data,
    wal_dir = wal_dir,
    wal_mode = 'fsync',
    wal_max_size = tonumber(wal_max_size),
    checkpoint_interval = tonumber(checkpoint_interval),
    memtx_memory = 64 * 1024 * 1024,
})

local space = box.schema.space.create('registers', { if_not_exists = true })
space:create_index('key', { if_not_exists = true, parts = { 1, 'string' } })

-- A checkpoint begins a new log only after a change.
if checkpoint_at_start == 'true' then
    space:replace({ 'started', 'yes' })
    box.snapshot()
end

local function execute(key, new, old)
    local row = space:get(key)
    local held = row and row[2] or 'null'
    if new == '' then return 200, held end
    if old ~= '' and old ~= held then return 409, '' end

    local is_written, reason = pcall(space.replace, space, { key, new })
    if is_written then return 200, '' end
    return 500, tostring(reason)
end

-- Other fibers could see a write that still waits for the log, so one request runs at a time.
local turn = fiber.channel(1)

assert(socket.tcp_server(ip, 8000, function(client)
    while true do
        local request = client:read('\r\n\r\n')
        if not request or request:sub(-4) ~= '\r\n\r\n' then return end

        turn:put(true)
        local status, body = execute(request:match('^%u+ /(%w*)/?(%w*)/?(%w*)'))
        turn:get()
        client:write(('HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s'):format(status, #body, body))
    end
end))
