-- Appends a batch of events to the stream KEYS[1], without those that the stream has already.
--
-- ARGV: the writer, MAXLEN or 0, then for each event: sequence, event id, 1 for a dead letter or a test, body.
-- Returns how many events were repetitions, and the newest id.

-- A redriven dead letter is looked for among this many entries: twice what the batch before it can have added.
local RECENT_ENTRIES = 1024

local stream, writer, maxlen = KEYS[1], ARGV[1], ARGV[2]

local function as_table(pairs_in_a_row)
  local fields = {}
  for at = 1, #pairs_in_a_row, 2 do fields[pairs_in_a_row[at]] = pairs_in_a_row[at + 1] end
  return fields
end

local recent
local function recent_entries()
  if not recent then
    recent = { ids = {}, position = 0 }
    for _, entry in ipairs(redis.call('XREVRANGE', stream, '+', '-', 'COUNT', RECENT_ENTRIES)) do
      local fields = as_table(entry[2])
      if fields.writer == writer then
        recent.ids[fields.event_id] = true
        recent.position = math.max(recent.position, tonumber(fields.position))
      end
    end
  end
  return recent
end

-- Only the writer's own entries say how far the writer got: a high id may be another program's, and must cost no event.
local top, part, position = '0', 0, 0
if redis.call('EXISTS', stream) == 1 then
  local info = as_table(redis.call('XINFO', 'STREAM', stream))
  top, part = string.match(info['last-generated-id'], '(%d+)-(%d+)')
  local last = info['last-entry'] and as_table(info['last-entry'][2]) or {}
  position = last.writer == writer and tonumber(last.position) or recent_entries().position
end

-- Numbers are passed on as the texts that they came as: formatting them is slow.
local repetitions, top_number, position_text = 0, tonumber(top), string.format('%d', position)
for at = 3, #ARGV, 4 do
  local sequence, event_id, is_letter = ARGV[at], ARGV[at + 1], ARGV[at + 2] == '1'
  local number = tonumber(sequence)
  if is_letter and recent_entries().ids[event_id] or not is_letter and number <= position then
    repetitions = repetitions + 1
  else
    if not is_letter then position, position_text = number, sequence end
    if not is_letter and number > top_number then
      top, top_number, part = sequence, number, '0'
    else
      -- A late event gets the next free id. An id by the clock would lie above every sequence to come.
      part = string.format('%d', part + 1)
    end
    redis.call('XADD', stream, top .. '-' .. part, 'event_id', event_id, 'sequence', sequence, 'event', ARGV[at + 3],
      'writer', writer, 'position', position_text)
  end
end
if maxlen ~= '0' then redis.call('XTRIM', stream, 'MAXLEN', '~', maxlen) end
return { repetitions, top .. '-' .. part }
