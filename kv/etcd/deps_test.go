package etcd

import _ "go.etcd.io/etcd/client/v3" // temporary: keeps the module in go.mod
