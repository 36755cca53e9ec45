// Package eventloop is the proxy's fast engine on Linux. It serves HTTP/1, and HTTP/2 over TLS,
// with a few epoll event loops, each on its own thread. The proxy's rules are in exchange.Machine;
// this package only reads, writes and connects.
//
// A GET request takes four system calls, apart from epoll_wait:
//
//	epoll_wait: the client is readable
//	   read   into the loop's read buffer                              (1)
//	   the machine parses the headers
//	   Pick:    the loop's own Picker, without a lock
//	   Connect: the loop's most recently used idle connection
//	   write  to the backend                                           (2)
//	epoll_wait: the backend is readable
//	   read   into the loop's read buffer                              (3)
//	   the machine rewrites the headers and leaves the body in place
//	   write  to the client                                            (4)
//	   the backend connection and the machine return to their pools
//
// If a backend accepts pipelined requests, many clients share one connection to it. Calls (2) and
// (3) then serve all requests that are ready in one iteration of the loop; see pipeline.
//
// # Design
//
//   - A connection belongs to one loop for its entire life, so its state needs no lock. Other
//     goroutines post functions to the loop's mailbox, which wakes the loop through an eventfd.
//   - An idle client is a small struct. It borrows a machine, which has the buffers for headers,
//     only from the first byte of a request to the last byte of the response.
//   - Epoll is level-triggered, and a socket stays registered for reading, so a normal request
//     needs no epoll_ctl. If the machine does not want to read from one side (backpressure), the
//     registration is removed only when data actually arrives from that side. A socket is
//     registered for writing only after a partial write.
//   - Each socket has one deadline in a table. The table is scanned only after the earliest
//     deadline has passed, so an idle proxy sleeps.
//   - Each epoll event carries the generation of its socket. An event for a closed socket is
//     therefore not mistaken for an event of a new socket with the same descriptor.
//
// A loop never blocks. Health checks resolve the names of backends, connections are established
// asynchronously, and other goroutines write the access log and process passive checks. A request
// takes a lock only to queue for a backend when all slots are taken, to use an HTTP/2 connection
// (which goroutines may share), and to apply a rate limit.
//
// # TLS
//
// Package perconn performs the TLS handshake and then passes the connection to Admit. From then on
// crypto/tls reads and writes memory (tlsPipe), and the loop moves the bytes between that memory
// and the socket. If the socket accepts only a part of the encrypted output, the loop saves the
// rest and tells the machine that one byte is still unsent, which makes the machine wait.
//
// # HTTP/2
//
// An HTTP/2 connection is a client with an h2Conn. Each of its requests is a separate client with
// an h2Request, and writes to a stream instead of a socket. The output of all requests is encrypted
// and written together. If there are several requests, that write waits until the end of the
// iteration.
//
// # Requests that a loop cannot serve
//
// Some requests need more than HTTP/1 over TCP, such as an upgrade, or a backend that uses TLS,
// HTTP/2 or the PROXY protocol. An HTTP/1 connection with such a request moves to package perconn
// and does not come back. This is called an engine switch. On an HTTP/2 connection only the stream
// is given to a goroutine, and the loop keeps the connection.
package eventloop
