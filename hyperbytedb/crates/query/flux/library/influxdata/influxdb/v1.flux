import "influxdata/influxdb/schema"

fieldKeys = schema.fieldKeys
fieldsAsCols = schema.fieldsAsCols
measurementFieldKeys = schema.measurementFieldKeys
measurementTagKeys = schema.measurementTagKeys
measurementTagValues = schema.measurementTagValues
measurements = schema.measurements
tagKeys = schema.tagKeys
tagValues = schema.tagValues
