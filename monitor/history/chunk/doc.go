// Package chunk compresses the points of one series.
//
// A point holds the minimum, average and maximum of a period, or is a gap. Only the 11 most
// significant bits of each mantissa are stored. The error is at most 0.025 %, which is invisible in
// a chart, and integers below 4096 stay exact. Each value is mapped to an integer in an
// order-preserving way, so a series with small changes has small differences, which compress well:
//
//	version   byte
//	points    uvarint
//	compressed with DEFLATE, as uvarints:
//	  average   for each point: 0 for a gap, otherwise 1 + zigzag(difference from the previous one)
//	  above     for each point that is not a gap: maximum minus average
//	  below     for each point that is not a gap: average minus minimum
//	checksum  4 bytes, CRC-32C of everything before it
//
// A point takes about one byte in a busy series, and a few hundredths of a byte in a constant
// series.
package chunk
