package proxy

import (
	"math"
	"syscall"

	"pingd/proxy/exchange"
)

// reservedFiles is the number of file descriptors left to the rest of the process if Config.Files
// is 0.
const reservedFiles = 256

// minMaxConn is the floor below which a lack of descriptors or memory does not reduce MaxConn. Each
// listener reserves one connection.
const minMaxConn = 16

// lowMaxConn is too low for most sites. Reducing MaxConn below it causes a warning.
const lowMaxConn = 1000

// fileBudget says how the proxy divides its file descriptors.
type fileBudget struct {
	requests int // concurrent requests; each needs two descriptors, for the client and the backend
	spares   int // idle backend connections
	checks   int // concurrent health checks
}

// divideFiles divides the descriptors so that an accepted request always finds one for its backend.
// At least a fifth is kept for idle connections and health checks, because opening a new backend
// connection for every request would cost more than serving slightly fewer clients at once.
func divideFiles(files, maxConn int) fileBudget {
	// Requests may use four fifths of the descriptors, at two descriptors each.
	requests := max(minMaxConn, min(maxConn, files/5*2))
	// Two thirds of the rest are for idle connections, and one third is for health checks.
	rest := max(3, files-2*requests)
	return fileBudget{requests: min(requests, maxConn), spares: rest / 3 * 2, checks: rest / 3}
}

// These are the worst-case memory needs of a request whose client does not read the response: over
// TLS, and on an HTTP/2 connection of its own. All requests together may use half of the process's
// memory, and HTTP/2 requests a quarter.
const (
	bytesPerRequest      = 64 << 10
	bytesPerHTTP2Request = 256 << 10
)

// maxConnForMemory returns how many concurrent requests fit in memory bytes. memory is 0 if there
// is no limit.
func maxConnForMemory(memory int64) int {
	if memory <= 0 {
		return math.MaxInt
	}
	return int(max(memory/2/bytesPerRequest, minMaxConn))
}

// newHTTP2Gate returns the gate that limits HTTP/2 connections and their additional requests.
func newHTTP2Gate(memory int64) *exchange.Gate {
	if memory <= 0 {
		return exchange.NewGate(math.MaxInt)
	}
	return exchange.NewGate(int(max(memory/4/bytesPerHTTP2Request, minMaxConn)))
}

// availableFiles returns the default for Config.Files. The Go runtime has already raised the soft
// limit to the hard limit.
func availableFiles() int {
	const unlimited = 1 << 30
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil || l.Cur > unlimited {
		return unlimited
	}
	return max(int(l.Cur)-reservedFiles, reservedFiles)
}
