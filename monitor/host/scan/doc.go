// Package scan reads the text files of /proc and /sys without allocating. A File stays open between
// reads. The parsing functions split its bytes into lines, fields and numbers, and they accept any
// input.
package scan
