// Package loadfmt encodes and decodes the payload of PINGD.LOAD. That command writes many complete
// keys in one log entry, instead of running the commands that would build them. A payload is a
// version byte, followed by records:
//
//	version | 'f' keys to keep | 'd' database | 'k' kind key expiry value | 'm' kind key value | ...
//
// A value that is too large for one payload begins with a 'k' record and continues in any
// number of 'm' records, also in later payloads.
package loadfmt
