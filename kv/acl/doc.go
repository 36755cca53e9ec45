// Package acl implements Redis's access control lists: it parses the rules of ACL SETUSER, checks
// commands against them, prints them, and keeps the log of refusals.
//
// A [User] is an immutable set of rules. It has passwords and one or more selectors, and a command
// is permitted if a single selector permits the command with all its keys and channels. The store
// replicates each user in the text form of [User.Encode]. Every node mirrors the stored users in
// its [Accounts], and a connection points to the [Account] that it logged in as.
//
// There are two kinds of clients besides the users of ACL SETUSER. Operators know the cluster's
// secret, have no account and may do everything, so that no rule can lock them out. Applications
// know the application secret and have the fixed rules of [Applications].
//
// # Where permissions are checked
//
// The client's node checks a command with [User.Check] before the command enters the log. That
// check is not enough, because it has to predict the keys from the arguments, and because the rules
// may change while a blocking command waits. So the command of a restricted client carries its
// rights into the log (see [ApplicationRights] for the forms), and the engine of every replica
// checks it again with a [Guard], which also sees each key that the command really touches.
//
// Because replicas must reach the same decision for the same log entry, the checks are part of the
// log format. Entries whose log format version is below [Level] are checked exactly as pingd 0.2
// checked them, which the code calls legacy.
//
// The keys under /pingd/ (spec.StatePrefix) hold pingd's own state, and are hidden from clients
// that have no permission for them.
package acl
