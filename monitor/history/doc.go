// Package history stores the time series of a monitor. It keeps the last hour in memory at a
// resolution of one second. On disk it keeps a day at ten seconds and a month at one minute.
//
// A series has a dotted name, such as "cpu.user" or "disk.vda.read", and one value a second.
// A second without a value is a gap (NaN), never a zero.
//
//	Recorder ──Begin, Put──► Ring           1 s x 1 h, memory
//	                          │ each minute: one frame, at most one fsync
//	                          ▼
//	                         wal            the running hour; read at the start
//	                          │ each hour: one transaction for each resolution
//	                          ▼
//	                         archive        10 s x 24 h, 1 min x 30 d, bbolt
//
// Points combines all three resolutions and uses the finest one available for each period.
//
// The history usually shares its disk with the store, whose write latency depends on fsync and
// which needs the space more. The history therefore averages at most one fsync a minute, and stops
// writing while the disk is nearly full.
//
// Files in the directory of the history:
//
//	head-<hour>.log   write-ahead log, one file for each hour, made of frames:
//	                    size      of the payload: 4 bytes, little endian
//	                    kind      1 byte: a minute of values, an event, or saved state
//	                    payload
//	                    checksum  CRC-32C of kind and payload: 4 bytes
//	10s-<day>.db      ten-second points; deleted after two days
//	1m-<week>.db      one-minute points; deleted once the whole file is too old
//	  bucket          named by the start of a chunk: unix seconds, 8 bytes, big endian
//	    key, value    name of the series, and its chunk (an hour of 10 s or a day of minutes)
//	  "notes"         events: the key is the ID (8 bytes, big endian), the value is the text
//
// The log is not a bbolt file, because bbolt syncs several times for each transaction and rewrites
// whole pages. Reading a log file stops at the first torn or corrupt frame, and the file is
// truncated there before anything is appended. Since bbolt never shrinks a file, old data is
// removed by deleting whole files.
package history
