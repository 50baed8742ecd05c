// Package csv reads tables of samples: rows of cells, of which a format says which
// hold times, labels and values, as VictoriaMetrics has it.
//
// Promise: a row that cannot be read is an error and adds nothing, and does no harm
// to the others. Nothing that has two meanings is guessed: Survey, which finds out
// the format of a file, stops and names the line and the cell.
//
// Above: ingest and transfer. Below: series, series/decimal, encoding/csv for quotes.
// Concurrency: a Decoder belongs to one goroutine at a time.
// Read format.go first, then decoder.go; survey.go and guess.go look at unknown files.
// shape.go tells titles from data, and quotes.go stray quotation marks from cells with line ends.
// quantity.go reads units, header.go Grafana's headers, annotated.go and influxql.go InfluxDB's exports.
// clock.go finds times of day, name.go makes names of headers, and firstrow.go tells a header from a bad row.
// recurrence.go tells devices from numbers of rows, zone.go looks at local times, and doubts.go has the warnings.
package csv
