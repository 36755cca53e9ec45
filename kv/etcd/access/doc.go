// Package access authenticates the clients of etcd's API and checks their permissions. It has no
// users of its own: the secrets, ACL users and client certificates of the Redis port apply.
//
// # Clients
//
//	logs in with                             keys              Compact          administration
//	the cluster's or the operators' secret   all               yes              yes
//	the application secret                   all               yes              no
//	the password of an ACL user              by its patterns   with all keys    with PINGD
//
// The secrets belong to the user "default", which etcd clients may also call "root". In a cluster
// without secrets, a client that does not log in is an operator, unless its certificate limits it to
// the rights of an application. The application secret reaches none of pingd's own keys, because
// the Redis keys under /pingd/ are never bridged.
//
// The rules of an ACL user name Redis commands, so each operation needs the command that would do
// the same to a bridged key: GET to read a key, also SCAN to read a range, SET to put, and DEL to
// delete. Whoever controls a lease controls its keys, so renewing needs SET on all keys of the lease,
// and revoking needs DEL.
//
// # Tokens
//
// A token must be valid on every node and after a restart, and storing tokens would cost a log entry
// for each login. The obvious stateless token is a signature, but there is no good key for it. With
// the cluster's secret as the key, every user could try to guess that secret offline, and a cluster
// may have no secret. With the hash of the user's password as the key, anybody who has seen the hash
// in a backup or in ACL LIST could sign a token, although the Redis port does not accept a hash.
//
// A token is therefore the password itself, encrypted with a key that is derived from the password's
// hash. A node knows the hashes, so it can decrypt the token, and then checks the password exactly as
// at a login. A token is valid for as long as its password is valid, and it cannot be made without the
// password. It depends on no other secret, and the key derivation is slow, which makes guessing the
// password from a stolen token expensive.
package access
