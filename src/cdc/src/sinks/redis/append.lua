-- Appends a batch of events to the stream KEYS[1], skipping those that the stream already has.
--
-- ARGV: the writer, MAXLEN or 0, then for each event: sequence, event id, 1 for a dead letter or a test, body.
-- Returns the number of duplicates and the last entry ID.

-- Number of recent entries searched for a redriven dead letter: twice the maximum size of the previous batch.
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

-- Only this writer's entries determine its position. A high ID may come from another program, and must not
-- cause events to be skipped.
local top, part, position = '0', 0, 0
if redis.call('EXISTS', stream) == 1 then
  local info = as_table(redis.call('XINFO', 'STREAM', stream))
  top, part = string.match(info['last-generated-id'], '(%d+)-(%d+)')
  local last = info['last-entry'] and as_table(info['last-entry'][2]) or {}
  position = last.writer == writer and tonumber(last.position) or recent_entries().position
end

-- Numbers are passed through as the original strings, because formatting them is slow.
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
      -- A late event gets the next free ID. A timestamp-based ID would exceed every future sequence.
      part = string.format('%d', part + 1)
    end
    redis.call('XADD', stream, top .. '-' .. part, 'event_id', event_id, 'sequence', sequence, 'event', ARGV[at + 3],
      'writer', writer, 'position', position_text)
  end
end
if maxlen ~= '0' then redis.call('XTRIM', stream, 'MAXLEN', '~', maxlen) end
return { repetitions, top .. '-' .. part }
