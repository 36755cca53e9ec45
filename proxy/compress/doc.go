// Package compress decides which HTTP responses to compress, and compresses them with gzip, Brotli
// or Zstandard (RFC 9110 sections 8.4 and 12.5.3).
//
// Compressor.Decide looks only at the request headers and the response headers, and returns a
// Decision. If the Decision names a coding, the caller gets a Writer, feeds it the body with Write,
// Flush and Close, and collects the output with Take.
//
// An encoder needs a megabyte or more, so the number of concurrent Writers is limited. Responses
// beyond the limit are sent uncompressed.
package compress
