
-- Lost hosts and network partitions -------------------------------------------------------------------------------------
-- The installer appends this part to pgha.lua.
--
-- `backend reach` probes the other hosts. If one is silent, a member's agent is asked as a witness whether it reaches that host.
-- So the balancer can tell a lost host from a broken link and from its own isolation.

-- How long a host may be silent before its clients are moved.
local PATIENCE = tonumber(os.getenv("PGHA_PATIENCE_MS") or 1000) / 1000 -- s
local TTL = tonumber(os.getenv("PGHA_TTL") or 6) -- s
-- What this balancer does while it reaches no other host: `hold` or `refuse` new clients, or `ignore` it.
local ON_ISOLATION = os.getenv("PGHA_ON_ISOLATION") or "ignore"
-- The time without a lost probe after which a link counts as sound.
local STEADY = 2 -- s
-- Several rounds of probes, so that packet loss is rarely taken for isolation.
local CONFIRMATION = PATIENCE * 0.3

local function words(variable)
    return (os.getenv(variable) or ""):gmatch("%S+")
end

-- The relay to each agent that can be a witness, by member.
local witnesses = {}
for entry in words("PGHA_WITNESSES") do
    local name, relay = entry:match("^(.+)=(.+)$")
    witnesses[name] = relay
end

-- By server of `reach`. `failed_at` is unset until the first success, so that a start needs no `STEADY` seconds.
local is_up, failed_at, silent_since = {}, {}, {}
-- What a witness has said of each silent member: `alive` or `lost`.
local verdicts = {}
-- Since when no probe has succeeded.
local alone_since
-- Since when there has been no primary for this balancer, for a cause that others may not share.
local cut_off_since

local function has_primary()
    return seen.primary[primary] == "UP"
end

local function is_steady(name)
    return is_up[name] and now() - (failed_at[name] or 0) > STEADY
end

-- A primary that outlasts its lease has a quorum that no probe covers, or the cluster is paused.
local function is_isolated()
    local length = alone_since and now() - alone_since or 0
    return length > CONFIRMATION and not (has_primary() and length > TTL)
end

local function survey()
    local time, is_alone, has_broken_link = now(), ON_ISOLATION ~= "ignore", false
    for name, server in pairs(servers_of("reach")) do
        local stats = server:get_stats()
        -- A refusal comes from a host that is up. The error's text is missing while the next probe runs.
        local is_refused = (stats.last_chk or ""):find("refused") ~= nil or (stats.check_status == "* L4CON" and is_up[name])
        is_up[name] = is_refused or stats.status:match("^UP") ~= nil
        if is_up[name] then
            is_alone, silent_since[name], verdicts[name] = false, nil, nil
            failed_at[name] = failed_at[name] or ((is_refused or (stats.check_status or ""):find("L4OK")) and 0)
        else
            silent_since[name], failed_at[name] = silent_since[name] or time, failed_at[name] and time
        end
        has_broken_link = has_broken_link or verdicts[name] == "alive"
    end
    alone_since = is_alone and (alone_since or time) or nil
    cut_off_since = (is_alone or has_broken_link) and not has_primary() and (cut_off_since or time) or nil
end

-- libpq and JDBC try their next host after a refused connection, but not after one that is closed or stays silent.
local is_refusing = false
local function refuse_if_isolated()
    if is_refusing ~= is_isolated() then
        is_refusing = not is_refusing
        core.Warning(is_refusing and "no other host is reachable: refusing new clients" or "accepting new clients again")
        for _, name in ipairs({ "write", "read" }) do
            local frontend = core.frontends[name]
            frontend[is_refusing and "pause" or "resume"](frontend)
        end
    end
end

-- The old process runs no probes after a reload, and its listeners belong to the new one.
every(INTERVAL, function()
    if not is_old_process() then
        survey()
        if ON_ISOLATION == "refuse" then
            refuse_if_isolated()
        end
    end
end)

local VERDICTS = { ["200"] = "alive", ["504"] = "lost" }

local function ask_witness(member)
    for name, relay in pairs(witnesses) do
        -- This host's own agent has no probe. It is a witness only in a cluster of two members.
        local is_usable = name ~= member and (is_steady(name) or (is_up[name] == nil and not alone_since))
        local socket = is_usable and connect(relay, RELAY_PORT)
        if socket then
            socket:send(("OPTIONS /witness?member=%s HTTP/1.1\r\nhost: %s\r\nconnection: close\r\n\r\n"):format(member, name))
            local verdict = VERDICTS[(socket:receive("*l") or ""):match("^%S+ (%d+)")]
            socket:close()
            if verdict then
                return verdict
            end
        end
    end
end

-- A lost host closes no connections. Its writers are moved by the next primary, and its readers here, once another member
-- can serve them: until then they may as well wait, in case the host is only paused.
local function watch_member(name)
    every(INTERVAL, function()
        local since = silent_since[name]
        if not since or is_old_process() then
            return
        end
        local verdict = ask_witness(name)
        if silent_since[name] ~= since then
            return
        end
        verdicts[name] = verdict
        local _, target = choose("read")
        if verdict == "lost" and target and now() - since > PATIENCE and count_sessions("replicas", name) > 0 then
            close_sessions("replicas", name, "is lost")
        end
        return now() - since > 2 * PATIENCE and 1000
    end)
end

core.register_init(function()
    for name in pairs(servers_of("replicas")) do
        if servers_of("reach")[name] then
            watch_member(name)
        end
    end
end)

-- Missing advertisements mean that the holder is lost only if this balancer's own links are sound.
local function may_take_over()
    for name in words("PGHA_BALANCERS") do
        if verdicts[name] == "alive" then
            return false
        end
    end
    for name in pairs(is_up) do
        if is_steady(name) then
            return true
        end
    end
    return ON_ISOLATION == "ignore" or (alone_since ~= nil and has_primary() and now() - alone_since > TTL)
end

-- Serves `check-takeover`. keepalived runs it once a second, so a positive answer is delayed for most of that time, in case it
-- changes. 409: a holder keeps the virtual IP for its sessions, and a backup must not claim it. 503: a holder gives it up too.
core.register_service("takeover", "http", function(applet)
    local deadline = now() + 0.88
    while now() < deadline and may_take_over() do
        core.msleep(INTERVAL // 2)
    end
    local is_hopeless = cut_off_since and now() - cut_off_since > OUTAGE_LIMIT
    applet:set_status(is_hopeless and 503 or may_take_over() and 204 or 409)
    applet:start_response()
end)
