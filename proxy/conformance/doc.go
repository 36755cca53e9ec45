// Package conformance tests that the proxy's engines, package eventloop and package perconn,
// implement HTTP in the same way. The tests examine the bytes that the client and the backend
// receive. The package has no other code.
//
// Without a build tag, the tests run package perconn in fake time on a simulated network. With the
// tag e2e, the same tests run every engine on real sockets, and further tests compare the engines.
package conformance
