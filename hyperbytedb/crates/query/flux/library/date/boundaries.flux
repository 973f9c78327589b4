import "date"

// Where the clocks skip midnight, a day begins later, and adding to it gives no midnight.
_startOf = (unit, offset) => {
    current = date.truncate(t: now(), unit: unit)

    return date.truncate(t: date.add(d: date.scale(d: unit, n: offset), to: current), unit: unit)
}

_days = (offset, length) => ({start: _startOf(unit: 1d, offset: offset), stop: _startOf(unit: 1d, offset: offset + length)})

// From 0 to 6.
_daysSince = (weekDay) => (date.weekDay(t: now()) + 7 - weekDay) % 7

_last = (weekDay) => _days(offset: -1 - (_daysSince(weekDay) + 6) % 7, length: 1)

// The `start` and `stop` of yesterday.
yesterday = () => _days(offset: -1, length: 1)

// The `start` and `stop` of the last Sunday before today.
sunday = () => _last(weekDay: date.Sunday)

// The `start` and `stop` of the last Monday before today.
monday = () => _last(weekDay: date.Monday)

// The `start` and `stop` of the last Tuesday before today.
tuesday = () => _last(weekDay: date.Tuesday)

// The `start` and `stop` of the last Wednesday before today.
wednesday = () => _last(weekDay: date.Wednesday)

// The `start` and `stop` of the last Thursday before today.
thursday = () => _last(weekDay: date.Thursday)

// The `start` and `stop` of the last Friday before today.
friday = () => _last(weekDay: date.Friday)

// The `start` and `stop` of the last Saturday before today.
saturday = () => _last(weekDay: date.Saturday)

// The `start` and `stop` of this week, or of one that is some weeks away.
week = (week_offset=0, start_sunday=false) =>
    _days(offset: 7 * week_offset - _daysSince(weekDay: if start_sunday then date.Sunday else date.Monday), length: 7)

// The `start` and `stop` of this month, or of one that is some months away.
month = (month_offset=0) => ({start: _startOf(unit: 1mo, offset: month_offset), stop: _startOf(unit: 1mo, offset: month_offset + 1)})
