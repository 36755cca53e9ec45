// Package client gives the other roles access to the store over the network.
//
// It uses the connections of the redigo library and decides which node gets a command, when
// to try another one, and when a command must not be repeated. The decisions are pure
// functions (classify, order).
//
// A killed node costs a retry, at once, on another node. A silent node (no power, a cut cable,
// SIGSTOP) or one that is cut off from the majority costs 100 ms once, and is then avoided for a
// while. A slow node is not cut off. The type call explains how.
package client
