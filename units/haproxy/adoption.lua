
-- Adoption --------------------------------------------------------------------------------------------------------------
-- The installer appends this part to pgha.lua during an adoption to new hosts.
--
-- The source's servers have no checks in `backend primary`. Each has a backend of the same name, in which the agents that
-- report it as the primary are up.

-- How long a hold outlasts the drain. The cutover stops the source meanwhile, or clients return to it.
local HOLD = 15 -- s
local held_until = {}

local function is_source(name)
    return name:match("^source:") ~= nil
end

local function is_held(name)
    return now() < (held_until[name] or 0)
end

core.register_init(function()
    for name in pairs(servers_of("primary")) do
        for _, agent in pairs(servers_of(is_source(name) and name)) do
            agent:check_force_down()
        end
    end
end)

-- The server that the most agents report, unless a member is the primary. They disagree briefly after a failover.
local function source_primary()
    local best, most = nil, 0
    for name in pairs(servers_of("primary")) do
        if is_source(name) then
            local reports = core.backends[name]:get_stats().act
            if reports > most or (best and reports == most and name == primary) then
                best, most = name, reports
            end
        elseif seen.primary[name] == "UP" then
            -- The cutover is complete, and its hold must not delay the way back.
            held_until = {}
            return nil
        end
    end
    return best
end

local chosen
local follow_member = follow_primary
follow_primary = function()
    chosen = source_primary()
    follow_member()
end

local advance_member = advance
advance = function(backend, name, server)
    if not is_source(name) then
        return advance_member(backend, name, server)
    end
    local before, state = seen.primary[name], inspect(server)
    -- A member may have been promoted since the choice.
    local serves = name == chosen and not is_held(name) and not (seen.primary[primary] == "UP" and not is_source(primary))
    if state == "DOWN" and serves then
        server:check_force_up()
        state = "UP"
    elseif state == "UP" and not serves then
        server:check_force_down()
        state = "DOWN"
    end
    seen.primary[name] = state
    return before, state, serves and "L7OK" or "L7STS"
end

local takes_logins = primary_takes_logins
primary_takes_logins = function()
    return not is_held(primary) and takes_logins()
end

-- The service `drain` calls this after each request. The source has no check that fails before it stops, so `hold` itself
-- turns logins away.
local has_pooled = is_pooled_to
is_pooled_to = function(name)
    if is_source(name) then
        held_until[name] = not admitted_until[name] and now() + HOLD or nil
    end
    return has_pooled(name)
end
