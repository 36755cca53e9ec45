// Package exchange implements the proxy's rules for one HTTP exchange (a request and its response):
// where the request goes, what is sent to the backend and to the client, when the request is
// retried, which connections are reused, and when the proxy responds itself. The proxy has two
// engines, packages eventloop and perconn. Both use these rules and only read, write and connect.
// Package eventloop is the fast engine, and package perconn is the general engine, which can serve
// every request. Moving a connection from the first to the second is called an engine switch.
//
// # The machine
//
// A Machine makes the decisions for one client connection. It does no I/O, reads no clock and
// starts no goroutine, so a test or a fuzzer can produce every sequence of events:
//
//	          events: ClientData, BackendData, ...Sent, ...Ended, ...Failed, Expired, Cut
//	 engine  --------------------------------------------------------------------------->  Machine
//	(sockets)<---------------------------------------------------------------------------
//	          actions: Pick, Connect, SendBackend, SendClient, KeepBackend, ..., Close
//
// After each event the engine performs the actions that TakeActions returns, until there are none.
// It reads only from the sides for which WantClient or WantBackend is true, and it calls Expired
// when Deadline has passed.
//
// The machine is always in one stage. An "own response" is one that the proxy generates, such as an
// error or a redirect.
//
//	stage           event                                     next stage
//	idle            Begin                                     readingHeaders
//	readingHeaders  the request is routed to backends         picking
//	                the request is routed to an open file     sendingFile
//	                own response, or a file in memory         flushing
//	                this engine cannot serve the request      done (SwitchEngine)
//	picking         Queued                                    queued
//	picking, queued Picked                                    connecting
//	                Picked a backend that has just failed     retryPause
//	                NoBackend, or Expired in the queue        flushing
//	retryPause      Expired                                   picking
//	connecting      Connected                                 forwarding
//	                the attempt fails, and is retried         picking
//	                the attempt fails, and is not retried     flushing
//	forwarding      the attempt fails                         as for connecting
//	                the response is complete or truncated     flushing
//	                a 101 response                            tunneling
//	sendingFile     FileSent for the last byte                flushing
//	tunneling       TunnelEnded, then Finished                done
//	flushing        Finished, and the connection is kept      idle, or readingHeaders if the
//	                                                          next request has already arrived
//	                Finished, and the client may still send   lingering
//	                Finished otherwise                        done
//	lingering       ClientEnded, Expired, or too much data    done
//
// ClientFailed and Cut lead to done from every stage. If a request is in progress, they go through
// flushing with nothing left to write, so that the request is still recorded.
//
// While forwarding, both directions are open: the rest of the request body goes to the backend, and
// the response may begin at any time. One side is read only after the other side has accepted the
// previous read, so a body of any size needs no more memory than one read.
//
// # Retries
//
// A request is retried only while the client has received no part of the final response, and only
// if the machine still has every byte of the request body that it has forwarded. RetryPolicy
// decides for one request, and RetryBudget limits the retries of all requests together. Short
// responses are buffered until they are complete, so that the request can still be retried if the
// backend dies in the middle of one (holdback.go).
//
// # Overload
//
// The Gate limits the number of concurrent requests. While clients wait for one of its slots, the
// Gate is "crowded": connections are closed after their response, and the engines evict clients
// that are idle or very slow (slowclient.go).
package exchange
