// Package series names the time series that a monitor keeps, and records them.
//
// A name consists of words separated by dots, such as "cpu.busy" or "disk.vda.util". The first word
// is the family. Families lists all families with the units of their series. That list determines
// which series alert rules may use, how their values are formatted, which Prometheus metrics must
// exist, and which series monitors copy from each other.
//
// To add a collector for the host:
//
//   - In package host, add a file with a parser for the kernel's file and a function that records
//     the series. Add a field to Sample, and a line each to sourcesOf and Record.
//   - List the series and their units in Families.
//   - In package export, export the raw counters under node_exporter's names.
//   - Add a chart to api/page/js/chart.js and a rule to alert/defaults.go, if they are useful.
package series
