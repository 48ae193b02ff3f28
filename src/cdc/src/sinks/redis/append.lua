-- Checks that the stream KEYS[1] has lost nothing, and appends the events that it doesn't have yet.
--
-- ARGV: the writer; MAXLEN or 0; the last acknowledged entry (its ID or '', its writer, its event ID, and the number of
-- entries added up to it); then for each event: sequence, event ID, mode, body. Without events, this is only a check.
--
-- Returns a status, a number of duplicates, and an entry (ID or '', event ID, position, entries added up to it):
--   'ok'          the writer's newest entry
--   'trimmed'     the server was full, and has been trimmed instead; no entry
--   otherwise     how data was lost, and the newest remaining entry of the acknowledged entry's writer

-- Number of recent entries searched for an event or a position: twice the maximum size of a batch.
local RECENT_ENTRIES = 1024
local FIRST_EVENT = 7
-- The modes. See `Mode` in client.rs.
local ORDERED, LETTER, OVERTAKING = 'o', 'l', 'v'

local stream, writer, maxlen = KEYS[1], ARGV[1], ARGV[2]
local acked = { id = ARGV[3], writer = ARGV[4], event_id = ARGV[5], added = tonumber(ARGV[6]) }

local function as_table(pairs_in_a_row)
  local fields = {}
  for at = 1, #pairs_in_a_row, 2 do fields[pairs_in_a_row[at]] = pairs_in_a_row[at + 1] end
  return fields
end

local function as_entry(reply)
  if not reply then return nil end
  local fields = as_table(reply[2])
  return { id = reply[1], writer = fields.writer, event_id = fields.event_id or '', position = fields.position or '0' }
end

-- Compares IDs as text, because their 64-bit parts don't fit Lua's numbers.
local function is_before(a, b)
  local a_high, a_low = string.match(a, '(%d+)-(%d+)')
  local b_high, b_low = string.match(b, '(%d+)-(%d+)')
  if a_high == b_high then a_high, b_high = a_low, b_low end
  return #a_high < #b_high or #a_high == #b_high and a_high < b_high
end

local info = redis.call('EXISTS', stream) == 1 and as_table(redis.call('XINFO', 'STREAM', stream)) or nil
local last = info and as_entry(info['last-entry'])
-- Servers before Redis 7 don't count entries.
local added = info and info['entries-added']

local recent
local function recent_entries()
  if not recent then
    recent = {}
    for at, reply in ipairs(redis.call('XREVRANGE', stream, '+', '-', 'COUNT', RECENT_ENTRIES)) do
      recent[at] = as_entry(reply)
    end
  end
  return recent
end

local function newest_of(name)
  if not last or last.writer == name then return last end
  for _, entry in ipairs(recent_entries()) do
    if entry.writer == name then return entry end
  end
end

local function result(status, duplicates, entry)
  if not entry then return { status, duplicates, '', '', '0', 0 } end
  -- The count is known only for the entry that was added last. For the others, 0 is a safe lower bound.
  local count = entry.added or entry.id == info['last-generated-id'] and added or 0
  return { status, duplicates, entry.id, entry.event_id, entry.position, count }
end

-- Returns how data was lost, or nil. Deleting and trimming entries never lowers the stream's last ID or its counter.
local function loss()
  if acked.id == '' then return nil end
  if not info then return 'missing' end
  if is_before(info['last-generated-id'], acked.id) or added and added < acked.added then return 'older' end
  local found = last
  if last and last.id ~= acked.id then found = as_entry(redis.call('XREVRANGE', stream, acked.id, '-', 'COUNT', 1)[1]) end
  if found and found.id == acked.id then
    return (found.writer ~= acked.writer or found.event_id ~= acked.event_id) and 'replaced' or nil
  end
  if not added then return nil end
  -- The entry is gone. If an earlier one remains, it wasn't trimmed, so XDEL must have deleted it.
  if found then return is_before(info['max-deleted-entry-id'], acked.id) and 'replaced' or nil end
  -- Otherwise, everything up to it must have been removed.
  return added - info['length'] < acked.added and 'replaced' or nil
end

local lost = loss()
if lost or #ARGV < FIRST_EVENT then
  -- A replica may lag, and must not pass for the primary. This trims nothing, but a replica rejects it.
  local probe = redis.pcall('XTRIM', stream, 'MAXLEN', '9223372036854775807')
  if type(probe) == 'table' and probe.err and string.find(probe.err, 'READONLY', 1, true) then return probe end
  return result(lost or 'ok', 0, newest_of(lost and acked.writer or writer))
end

-- Only this writer's entries determine its position. A high ID may come from another program, and must not
-- cause events to be skipped.
local newest = newest_of(writer)
local position_text = newest and newest.position or '0'
local position = tonumber(position_text)
local top, part = string.match(info and info['last-generated-id'] or '0-0', '(%d+)-(%d+)')

local recent_ids
local function recent_id(event_id)
  if not recent_ids then
    recent_ids = {}
    for _, entry in ipairs(recent_entries()) do
      if entry.writer == writer then recent_ids[entry.event_id] = recent_ids[entry.event_id] or entry.id end
    end
  end
  return recent_ids[event_id]
end

local function is_duplicate(mode, number, event_id)
  if mode == ORDERED then return number <= position end
  if mode == LETTER then return recent_id(event_id) end
  if mode ~= OVERTAKING then return false end
  -- Only an attempt whose response was lost counts. Skipping part of a longer redelivery would reorder a document.
  local id = recent_id(event_id)
  return number <= position or id and (acked.id == '' or is_before(acked.id, id))
end

-- Numbers are passed through as the original strings, because formatting them is slow.
local duplicates, appended, top_number, last_event_id = 0, 0, tonumber(top), nil
for at = FIRST_EVENT, #ARGV, 4 do
  local sequence, event_id, mode = ARGV[at], ARGV[at + 1], ARGV[at + 2]
  local number = tonumber(sequence)
  if is_duplicate(mode, number, event_id) then
    duplicates = duplicates + 1
  else
    if mode == ORDERED then position, position_text = number, sequence end
    if (mode == ORDERED or mode == OVERTAKING) and number > top_number then
      top, top_number, part = sequence, number, '0'
    else
      -- A late event gets the next free ID. A timestamp-based ID would exceed every future sequence.
      part = string.format('%d', part + 1)
    end
    local reply = redis.pcall('XADD', stream, top .. '-' .. part, 'event_id', event_id, 'sequence', sequence,
      'event', ARGV[at + 3], 'writer', writer, 'position', position_text)
    if type(reply) == 'table' and reply.err then
      -- The server checks its memory only before a script's first write. Trimming before every append would
      -- therefore disable maxmemory.
      local is_full = maxlen ~= '0' and string.find(reply.err, 'OOM ', 1, true)
      if is_full and redis.call('XTRIM', stream, 'MAXLEN', maxlen) > 0 then return result('trimmed', 0) end
      return reply
    end
    appended, last_event_id = appended + 1, event_id
  end
end
if maxlen ~= '0' then redis.call('XTRIM', stream, 'MAXLEN', '~', maxlen) end
if appended > 0 then
  local count = added and added + appended or info and 0 or appended
  newest = { id = top .. '-' .. part, event_id = last_event_id, position = position_text, added = count }
end
return result('ok', duplicates, newest)
