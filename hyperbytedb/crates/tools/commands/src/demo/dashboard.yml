# The dashboard of `hyperbytedb demo`, which replaces "demo" by the name of its bucket.
apiVersion: influxdata.com/v2alpha1
kind: Variable
metadata:
  name: city
spec:
  type: query
  language: flux
  query: |-
    import "influxdata/influxdb/schema"

    schema.measurementTagValues(bucket: "demo", measurement: "weather", tag: "city")
  selected: [lima]
---
apiVersion: influxdata.com/v2alpha1
kind: Dashboard
metadata:
  name: demo
spec:
  name: Hosts and weather
  description: The sample data of hyperbytedb demo
  charts:
    - kind: Single_Stat_Plus_Line
      name: Temperature in the city
      width: 3
      height: 2
      decimalPlaces: 1
      suffix: " °C"
      shade: true
      queries:
        - query: |-
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "weather" and r._field == "temperature" and r.city == v.city)
              |> aggregateWindow(every: 1m, fn: mean, createEmpty: false)
    - kind: Single_Stat
      name: Wind in the city
      xPos: 3
      width: 3
      height: 2
      decimalPlaces: 1
      suffix: " m/s"
      queries:
        - query: |-
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "weather" and r._field == "wind" and r.city == v.city)
              |> last()
    - kind: Single_Stat
      name: Free memory of all hosts
      xPos: 6
      width: 3
      height: 2
      decimalPlaces: 1
      suffix: " GB"
      queries:
        - query: |-
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "host" and r._field == "memory_free")
              |> last()
              |> group()
              |> sum()
              |> map(fn: (r) => ({r with _value: float(v: r._value) / 1000000.0}))
    - kind: Gauge
      name: CPU of the busiest host
      xPos: 9
      width: 3
      height: 2
      decimalPlaces: 0
      suffix: " %"
      colors:
        - {type: min, name: green, hex: "#32B08C", value: 0}
        - {type: threshold, name: amber, hex: "#FFB94A", value: 70}
        - {type: threshold, name: red, hex: "#DC4E58", value: 90}
        - {type: max, name: red, hex: "#DC4E58", value: 100}
      queries:
        - query: |-
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "host" and r._field == "cpu_percent")
              |> last()
              |> group()
              |> max()
    - kind: Xy
      name: CPU by host
      yPos: 2
      width: 7
      height: 3
      geom: line
      axes:
        - {name: x}
        - {name: "y", suffix: " %", domain: [0, 100]}
      queries:
        - query: |-
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "host" and r._field == "cpu_percent")
              |> aggregateWindow(every: v.windowPeriod, fn: mean, createEmpty: false)
    - kind: Xy
      name: Used memory by host
      xPos: 7
      yPos: 2
      width: 5
      height: 3
      geom: line
      position: stacked
      shade: true
      axes:
        - {name: x}
        - {name: "y", suffix: " GB"}
      queries:
        - query: |-
            // Each host has 10 GB, and reports its free memory in kilobytes.
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "host" and r._field == "memory_free")
              |> aggregateWindow(every: v.windowPeriod, fn: mean, createEmpty: false)
              |> map(fn: (r) => ({r with _field: "memory_used", _value: 10.0 - r._value / 1000000.0}))
    - kind: Xy
      name: Strongest wind in the city
      yPos: 5
      width: 5
      height: 3
      geom: bar
      axes:
        - {name: x}
        - {name: "y", suffix: " m/s"}
      queries:
        - query: |-
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "weather" and r._field == "wind" and r.city == v.city)
              |> aggregateWindow(every: 2m, fn: max, createEmpty: false)
    - kind: Table
      name: Weather now
      xPos: 5
      yPos: 5
      width: 4
      height: 3
      decimalPlaces: 1
      fieldOptions:
        - {fieldName: city, displayName: City, visible: true}
        - {fieldName: temperature, displayName: °C, visible: true}
        - {fieldName: wind, displayName: Wind (m/s), visible: true}
      queries:
        - query: |-
            from(bucket: "demo")
              |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
              |> filter(fn: (r) => r._measurement == "weather")
              |> last()
              |> group()
              |> pivot(rowKey: ["city"], columnKey: ["_field"], valueColumn: "_value")
              |> sort(columns: ["city"])
    - kind: Markdown
      name: About
      xPos: 9
      yPos: 5
      width: 3
      height: 3
      note: |-
        These points come from `hyperbytedb demo`.

        - Choose another **city** above.
        - Drag over a chart to zoom in.
        - Add a chart of your own on the **Query** page.
