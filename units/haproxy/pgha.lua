-- Managed by pgha-install: changes made here are undone by its next run.

local INTERVAL = 50 -- ms
-- A former primary that is cut off from the cluster, but not from HAProxy, passes its checks until its lease expires.
local LEASE = 20 -- s
local CONNECT_TIMEOUT = 1 -- s
-- Sessions are closed if their host has accepted no connection for this long.
local HOST_TIMEOUT = 5 -- s
-- Readers' sessions are closed if their server has been unhealthy for this long.
local HEALTH_TIMEOUT = 30 -- s
local AGENT_PORT = 8008
local BACKENDS = { "primary", "replicas", "isolated" }
-- Check results with which an agent denies being the primary: 503 and 404.
local REFUSALS = { L7STS = true, L7OKC = true }

-- During an upgrade, this script can meet a configuration that lacks some backends.
local function servers_of(backend)
    return (core.backends[backend] or {}).servers or {}
end

local function now()
    local time = core.now()
    return time.sec + time.usec / 1e6
end

-- Runs `step` forever. An error must not end the task: only a reload would start it again.
local function every(pause, step)
    core.register_task(function()
        local reported
        while true do
            local ok, why = pcall(step)
            if not ok and why ~= reported then
                reported = why
                core.Alert("pgha.lua: " .. tostring(why))
            end
            core.msleep(pause)
        end
    end)
end

-- Returns UP, NOLB, DOWN or MAINT, the result of the last check, and the number of sessions.
local function inspect(server)
    local stats = server:get_stats()
    local state = stats.status:match("^%u+")
    -- A drained server, or one whose checks are disabled ("no check"), can still be the primary.
    if state == nil or state == "DRAIN" then
        state = "UP"
    end
    return state, (stats.check_status or ""):match("%w+$") or "", stats.scur
end

local function address(server)
    local host, port = server:get_addr():match("^(.+):(%d+)$")
    return host, tonumber(port)
end

local function connect(host, port)
    local socket = core.tcp()
    socket:settimeout(CONNECT_TIMEOUT)
    if host and socket:connect(host, port) then
        return socket
    end
    socket:close()
end

local function accepts(host, port)
    local socket = connect(host, port)
    if socket then
        socket:close()
    end
    return socket ~= nil
end

-- Server states ---------------------------------------------------------------------------------------------------------

-- The state in which each server was last seen, by backend.
local seen = {}

-- HAProxy assumes that servers are up when it starts or reloads, which would send writers to standbys.
core.register_init(function()
    for _, backend in ipairs(BACKENDS) do
        seen[backend] = {}
        for name, server in pairs(servers_of(backend)) do
            server:check_force_down()
            seen[backend][name] = "DOWN"
        end
    end
end)

-- Returns the previous state, the current one and the last check result. A server that an operator has enabled is also up
-- without a check; it stays down until it has passed one.
local function advance(backend, name, server)
    local before, state, check = seen[backend][name], inspect(server)
    if state == "UP" and before ~= "UP" and (before == "MAINT" or check ~= "L7OK") then
        server:check_force_down()
        before, state = "DOWN", "DOWN"
    end
    seen[backend][name] = state
    return before, state, check
end

local primary
-- When each other server was superseded, unless its agent has confirmed that since.
local superseded = {}

-- A new primary ends the sessions of the former one, whose host may be lost and unable to close them.
local function promote(name, servers)
    primary = name
    for other, server in pairs(servers) do
        if other ~= name then
            superseded[other] = now()
            if inspect(server) ~= "MAINT" then
                server:check_force_down()
                seen.primary[other] = "DOWN"
            end
            server:shut_sess()
        end
    end
end

local function follow_primary()
    local servers = core.backends.primary.servers
    for name, server in pairs(servers) do
        local before, state, check = advance("primary", name, server)
        if state ~= "UP" and state ~= "MAINT" and REFUSALS[check] then
            superseded[name] = nil
        end
        -- Unlike `on-marked-down shutdown-sessions`, this spares a server in maintenance, and one whose agent is merely restarting.
        if state == "DOWN" and before == "NOLB" then
            server:shut_sess()
        elseif state == "DOWN" and before == "UP" then
            core.register_task(function()
                if not accepts(address(server)) and inspect(server) == "DOWN" then
                    server:shut_sess()
                end
            end)
        elseif state == "UP" and before ~= "UP" then
            local is_former = superseded[name] and now() - superseded[name] < LEASE
            if is_former and primary ~= name and inspect(servers[primary]) == "UP" then
                server:check_force_down()
                seen.primary[name] = "DOWN"
            else
                promote(name, servers)
            end
        end
    end
end

every(INTERVAL, follow_primary)
every(4 * INTERVAL, function()
    for _, backend in ipairs({ "replicas", "isolated" }) do
        for name, server in pairs(servers_of(backend)) do
            advance(backend, name, server)
        end
    end
end)

-- Holds a client until exactly one server is the primary, for at most `patience` seconds.
core.register_action("await_primary", { "tcp-req" }, function(txn, patience)
    local deadline = now() + tonumber(patience)
    while txn.f:nbsrv("primary") ~= 1 and now() < deadline do
        core.msleep(INTERVAL // 5)
    end
end, 1)

-- Lost hosts ------------------------------------------------------------------------------------------------------------

-- The agent's port comes first because PostgreSQL logs every connection.
local function is_reachable(server)
    local host, port = address(server)
    return accepts(host, AGENT_PORT) or accepts(host, port)
end

-- Sessions continue on a server that is down or in maintenance, and in the old process after a reload, which runs no checks.
-- Keepalives cover them only while they are idle, and `tcp-ut` would also end a session whose backend is too busy to read.
local function watch_host(server)
    local failing_since
    every(1000, function()
        local state, _, sessions = inspect(server)
        local started = now()
        if sessions == 0 or (state == "UP" and core.get_info().Stopping == 0) or is_reachable(server) then
            failing_since = nil
            return
        end
        failing_since = failing_since or started
        if now() - failing_since >= HOST_TIMEOUT then
            core.Warning(("%s is unreachable: closing %d sessions"):format(server:get_addr(), sessions))
            server:shut_sess()
        end
    end)
end

core.register_init(function()
    for _, backend in ipairs(BACKENDS) do
        for _, server in pairs(servers_of(backend)) do
            watch_host(server)
        end
    end
end)

-- The kernel of a member whose PostgreSQL hangs still accepts connections and answers keepalives.
local unhealthy_since = {}
every(1000, function()
    for name, server in pairs(servers_of("health")) do
        unhealthy_since[name] = inspect(server) == "DOWN" and (unhealthy_since[name] or now()) or nil
        if unhealthy_since[name] and now() - unhealthy_since[name] >= HEALTH_TIMEOUT then
            for _, backend in ipairs({ "replicas", "isolated" }) do
                local readers = servers_of(backend)[name]
                if inspect(readers) == "DOWN" then
                    readers:shut_sess()
                end
            end
        end
    end
end)

-- Cancel requests -------------------------------------------------------------------------------------------------------

local deliveries = {}

-- A task per delivery, so that an unreachable member delays no other. HAProxy 2.6 never frees a task's function, hence no closure.
local function deliver()
    local delivery = table.remove(deliveries, 1)
    local socket = connect(address(delivery.server))
    if socket then
        socket:send(delivery.request)
        -- PostgreSQL closes the connection once it has signaled the backend.
        socket:receive(1)
        socket:close()
    end
    delivery.done = true
end

local function is_in_use(name)
    for _, backend in ipairs(BACKENDS) do
        local server = servers_of(backend)[name]
        if server then
            local state, _, sessions = inspect(server)
            if state == "UP" or sessions > 0 then
                return true
            end
        end
    end
    return false
end

-- A cancel request arrives on a connection of its own, and TLS hides which session has its key. Every member gets it; only the
-- one with that process ID and secret key acts on it.
core.register_service("cancel", "tcp", function(applet)
    local request, awaited = applet:receive(16), {}
    for name, server in pairs(core.backends.primary.servers) do
        local delivery = { server = server, request = request }
        table.insert(deliveries, delivery)
        core.register_task(deliver)
        if is_in_use(name) then
            table.insert(awaited, delivery)
        end
    end
    -- Clients send their next statement when this connection closes, and the request must not cancel that one.
    local deadline = now() + 2 * CONNECT_TIMEOUT
    for _, delivery in ipairs(awaited) do
        while not delivery.done and now() < deadline do
            core.msleep(2)
        end
    end
end)
