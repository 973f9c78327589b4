import "array"

concat = array.concat
filter = array.filter
from = array.from
map = array.map

// Converts each element to bool.
toBool = (arr=<-) => arr |> array.map(fn: (x) => bool(v: x))

// Converts each element to duration.
toDuration = (arr=<-) => arr |> array.map(fn: (x) => duration(v: x))

// Converts each element to float.
toFloat = (arr=<-) => arr |> array.map(fn: (x) => float(v: x))

// Converts each element to int.
toInt = (arr=<-) => arr |> array.map(fn: (x) => int(v: x))

// Converts each element to string.
toString = (arr=<-) => arr |> array.map(fn: (x) => string(v: x))

// Converts each element to time.
toTime = (arr=<-) => arr |> array.map(fn: (x) => time(v: x))

// Converts each element to uint.
toUInt = (arr=<-) => arr |> array.map(fn: (x) => uint(v: x))
