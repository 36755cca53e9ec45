// Package loadgen generates load for tests and benchmarks, and checks the responses. There are
// three kinds of load. Visits sends HTTP requests to the visit counter, Round sends Redis commands
// for a fixed time, and Writer is a single client that keeps incrementing a key through a failover.
//
//	Visits, Round, Writer ── responses ──> Recorder ──> Histogram   latency
//	                                                ──> Gaps        periods without a response
//	                                                ──> Ledger      lost or duplicate increments
//
// The generators use little CPU, because they share the machine with the system under test. They
// never retry a request, so every error that a real client would see is counted.
package loadgen
