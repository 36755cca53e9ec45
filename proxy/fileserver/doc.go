// Package fileserver serves static files for routes with the files= or root= option.
//
// A Server answers GET and HEAD requests from one directory. It supports conditional
// requests, single byte ranges, directory listings, a fallback file for single-page
// applications, and compression. It sends a precompressed sibling such as app.js.br if one
// exists, and otherwise compresses text files itself. It never serves files outside the
// directory, names that begin with a dot (except /.well-known), or the source of FastCGI
// scripts. If no file matches a request, the router passes the request to the route's backends.
//
// # The cache
//
// The proxy has two engines. An event loop serves many connections on one thread and must
// never block, but any file system call can block, for example on NFS. The other engine runs
// a goroutine per connection and may block. A Server therefore caches the result of each
// lookup, including "no such file", together with the contents of small files. An event loop
// (exchange.Query.InEventLoop) is served from this cache only. On a cache miss, and for a file whose
// contents are not cached, Serve moves the request to the blocking engine
// (exchange.Plan.SwitchEngine), which performs the lookup and fills the cache.
//
// Run revalidates recently used entries once a second, so a popular file stays available to
// event loops and a changed file is noticed quickly. An entry that has not been validated for
// three seconds counts as a miss.
package fileserver
