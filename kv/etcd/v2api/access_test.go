package v2api

import (
	"context"
	"maps"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/acl"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store/storetest"
	"pingd/kv/resp/session"
)

// users holds ACL users as a Redis server does.
type users struct {
	accounts acl.Accounts
	log      acl.Log
	stored   map[string]string
	version  uint64
}

func (u *users) Accounts() *acl.Accounts         { return &u.accounts }
func (u *users) RefreshAccounts(context.Context) {}
func (u *users) ACLLog() *acl.Log                { return &u.log }

func (u *users) set(t *testing.T, name, rules string) {
	t.Helper()
	stored, err := u.accounts.ApplyRules(name, u.stored[name], strings.Fields(rules))
	if err != nil {
		t.Fatal(err)
	}
	u.stored[name] = stored
	u.version++
	u.accounts.Update(u.version, maps.Clone(u.stored))
}

func TestPermissions(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const refused = "error 110 Insufficient credentials"
		u := &users{stored: map[string]string{}}
		u.set(t, "shop", "on >pw +@all ~/shop/* ~/other %W~/inbox/*")
		auth := access.New(access.Config{Passwords: session.Passwords{Full: []string{"secret"}}, Users: u})
		anonymous := serve(t, storetest.Start(t, 1).Leader(), auth)
		as := func(user, password string) endpoint {
			e := anonymous
			e.user, e.password = user, password
			return e
		}
		admin, shop := as("root", "secret"), as("shop", "pw")

		anonymous.expect("GET /", refused)
		as("root", "wrong").expect("PUT /a value=1", refused)
		admin.expect("PUT /other/a value=1", "set /other/a=1")
		admin.expect("PUT /inbox/a value=private", "set /inbox/a=private")
		shop.expect("PUT /shop/x/a value=1", "set /shop/x/a=1")
		shop.expect("GET /shop", "get /shop/[/shop/x/]")
		for _, request := range []string{
			"GET /", "GET /other", "GET /other/a", "GET /other/missing", "GET /other?wait=true&recursive=true",
			"PUT /other/a?prevExist=false", "POST /other", "DELETE /other?recursive=true",
			"PUT /other?prevExist=true dir=true&ttl=1", "GET /inbox/a", "PUT /inbox/a?prevValue=guess",
		} {
			shop.expect(request, refused)
		}
		shop.expect("PUT /inbox/a refresh=true&ttl=9", "set /inbox/a ttl 9")
		shop.expect("PUT /inbox/a value=2", "set /inbox/a=2")

		events := shop.wait("/shop?wait=true&recursive=true&stream=true")
		admin.call("PUT /shop/b value=1")
		events("set /shop/b=1")
		u.set(t, "shop", "resetkeys")
		admin.call("PUT /shop/b value=2")
		events("")
	})
}

// A user who may read below a path may not read a file at the path itself.
func TestWaitConcealsFileThatDirectoryReplaces(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		u := &users{stored: map[string]string{}}
		u.set(t, "shop", "on >pw +@all ~/shop/*")
		auth := access.New(access.Config{Passwords: session.Passwords{Full: []string{"secret"}}, Users: u})
		admin := serve(t, storetest.Start(t, 1).Leader(), auth)
		shop := admin
		admin.user, admin.password = "root", "secret"
		shop.user, shop.password = "shop", "pw"
		admin.call("PUT /shop value=private")
		admin.expect("PUT /shop dir=true", "set /shop/ was /shop=private")
		shop.wait("/shop?wait=true&waitIndex=1")("set /shop/")
	})
}
