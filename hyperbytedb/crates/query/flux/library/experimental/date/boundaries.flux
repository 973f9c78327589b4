import "date/boundaries"

yesterday = boundaries.yesterday
sunday = boundaries.sunday
monday = boundaries.monday
tuesday = boundaries.tuesday
wednesday = boundaries.wednesday
thursday = boundaries.thursday
friday = boundaries.friday
saturday = boundaries.saturday
week = boundaries.week
month = boundaries.month
