// Package session holds the connection state that the store and the Sentinel endpoint have in
// common, and implements the Redis commands that work on that state: AUTH, HELLO, READONLY and
// CLIENT.
//
// A Session is the state of one connection: its protocol version, user, database and name. A
// Registry tracks all connections of a server. A command's handler is a method that takes the
// command's arguments, including its name, and writes the reply.
package session
