-- Managed by pgha-install: changes made here are undone by its next run.
-- Reloads a PgBouncer and has it replace its server connections, each after its transaction.
--
-- Both close the server connections that are logging in, after which PgBouncer disconnects clients until the next login
-- succeeds. So this waits until no login is under way, with a pool size of 1: then no pool that has a connection begins one.

local INTERVAL_MS = 50
-- HAProxy reloads in the background; its new process must be listening and have checked the members.
local DELAY_MS = 1000
-- The number of checks after which it stops waiting for that.
local LIMIT = 600

local console

local function receive(length)
    local bytes = length == 0 and "" or console:receive(length)
    if not bytes or #bytes ~= length then error("PgBouncer has closed its console", 0) end
    return bytes
end

-- Reads the reply to one command, and returns its rows by column name. The columns differ between versions.
local function reply()
    local columns, rows = {}, {}
    while true do
        local kind, length = string.unpack(">c1i4", receive(5))
        local body, at = receive(length - 4), 3
        if kind == "Z" then
            return rows
        elseif kind == "E" then
            error("PgBouncer: " .. (body:match("\0M([^\0]*)") or ""), 0)
        elseif kind == "T" then
            for index = 1, string.unpack(">i2", body) do
                columns[index], at = string.unpack("z", body, at)
                at = at + 18
            end
        elseif kind == "D" then
            local row = {}
            for _, column in ipairs(columns) do
                local size = math.max((string.unpack(">i4", body, at)), 0)
                row[column], at = body:sub(at + 4, at + 3 + size), at + 4 + size
            end
            rows[#rows + 1] = row
        end
    end
end

local function query(command)
    return string.pack(">c1i4z", "Q", #command + 5, command)
end

local function run(command)
    console:send(query(command))
    return reply()
end

local function pool_size()
    for _, setting in ipairs(run("SHOW CONFIG")) do
        if setting.key == "default_pool_size" then return setting.value end
    end
end

local function is_logging_in()
    for _, pool in ipairs(run("SHOW POOLS")) do
        if pool.sv_login ~= "0" then return true end
    end
    return false
end

local function reload()
    local path = os.getenv("PGHA_CONSOLE")
    console = core.tcp()
    console:settimeout(60)
    if not console:connect("unix@" .. path) then error("cannot open PgBouncer's console " .. path, 0) end
    -- The user `pgbouncer` needs no password on the socket if it is the same OS user.
    local startup = string.pack(">i4zzzzz", 3 << 16, "user", "pgbouncer", "database", "pgbouncer", "")
    console:send(string.pack(">i4", #startup + 4) .. startup)
    reply()

    core.msleep(DELAY_MS)
    for _ = 1, LIMIT do
        local size = pool_size()
        run("SET default_pool_size = 1")
        if not is_logging_in() then break end
        run("SET default_pool_size = " .. size)
        core.msleep(INTERVAL_MS)
    end
    -- At once, so that PgBouncer starts no login between them. The first restores the size.
    console:send(query("RELOAD") .. query("RECONNECT"))
    reply()
    reply()
end

core.register_task(function()
    local succeeded, why = pcall(reload)
    if not succeeded then io.stderr:write(why, "\n") end
    os.exit(succeeded and 0 or 1)
end)
