package access

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/acl"
	"pingd/kv/resp/session"
)

var secrets = session.Passwords{Full: []string{"cluster"}, Apps: []string{"app"}}

// laggingUsers are the users of a follower: changes arrive only with RefreshAccounts.
type laggingUsers struct {
	accounts acl.Accounts
	log      acl.Log
	stored   map[string]string
}

func (u *laggingUsers) Accounts() *acl.Accounts         { return &u.accounts }
func (u *laggingUsers) RefreshAccounts(context.Context) { u.accounts.Update(0, maps.Clone(u.stored)) }
func (u *laggingUsers) ACLLog() *acl.Log                { return &u.log }

// setUser runs ACL SETUSER with the words of line, on another node.
func (u *laggingUsers) setUser(t *testing.T, line string) {
	t.Helper()
	words := strings.Fields(line)
	rules, err := u.accounts.ApplyRules(words[0], u.stored[words[0]], words[1:])
	if err != nil {
		t.Fatal(err)
	}
	u.stored[words[0]] = rules
}

// newAuthority returns an Authority whose node has not applied the lines of ACL SETUSER yet.
func newAuthority(t *testing.T, passwords session.Passwords, lines ...string) (*Authority, *laggingUsers) {
	t.Helper()
	users := &laggingUsers{stored: map[string]string{}}
	if !passwords.None() {
		users.accounts.Secrets = acl.ApplicationSecret
	}
	users.log.SetMaxLen(10)
	users.RefreshAccounts(t.Context())
	for _, line := range lines {
		users.setUser(t, line)
	}
	a := New(Config{Passwords: passwords, Users: users})
	a.keys.iterations = 1
	return a, users
}

func login(t *testing.T, a *Authority, user, password string) Credentials {
	t.Helper()
	token, err := a.Login(t.Context(), user, password)
	if err != nil {
		t.Fatalf("log in as %s: %v", user, err)
	}
	return Credentials{Token: token}
}

func identify(t *testing.T, a *Authority, c Credentials) Client {
	t.Helper()
	client, err := a.Identify(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// A password gives the same client directly and through a token, which another node has made.
func TestPasswords(t *testing.T) {
	long := strings.Repeat("\x80", paddedSize)
	lines := []string{"shop on >pw >" + long, "guest on nopass", "default on >extra", "former off >pw"}
	first, _ := newAuthority(t, secrets, lines...)
	second, _ := newAuthority(t, secrets, lines...)
	for _, c := range []struct {
		user, password string
		want           role
	}{
		{"shop", long, aclUser},
		{"root", "cluster", operator},
		{"default", "app", application},
		{"root", "extra", aclUser},
		{"guest", "anything", aclUser},
		{"root", "pw", nobody},
		{"root", "", nobody},
		{"", "cluster", nobody},
		{"shop", "cluster", nobody},
		{"shop", acl.HashPassword([]byte("pw")), nobody},
		{"former", "pw", nobody},
		{"unknown", "pw", nobody},
		{"guest", strings.Repeat("x", maxCredential+1), nobody},
	} {
		token, loginErr := first.Login(t.Context(), c.user, c.password)
		byToken, _ := second.Identify(t.Context(), Credentials{Token: token})
		direct, err := first.Identify(t.Context(), Credentials{User: c.user, Password: c.password})
		refused := errors.Is(loginErr, ErrWrongPassword) && errors.Is(err, ErrWrongPassword)
		if byToken.role != c.want || direct.role != c.want || refused != (c.want == nobody) || byToken.Valid() == refused {
			t.Errorf("%s with %.20q: roles %d and %d, want %d; errors %v and %v", c.user, c.password, byToken.role, direct.role, c.want, loginErr, err)
		}
	}
	if _, err := first.Identify(t.Context(), Credentials{}); !errors.Is(err, ErrNoCredentials) {
		t.Errorf("no credentials: %v", err)
	}
}

func TestTokenEndsWithItsPassword(t *testing.T) {
	a, users := newAuthority(t, secrets)
	for change, staysValid := range map[string]bool{">second": true, "~more:*": true, "resetpass >second": false, "off": false, "delete": false} {
		users.setUser(t, "shop reset on >first ~* +@all")
		credentials := login(t, a, "shop", "first")
		stream := identify(t, a, credentials)
		if change == "delete" {
			delete(users.stored, "shop")
		} else {
			users.setUser(t, "shop resetkeys ~k "+change)
		}
		users.RefreshAccounts(t.Context())
		_, err := a.Identify(t.Context(), credentials)
		if errors.Is(err, ErrInvalidToken) == staysValid || stream.Valid() != staysValid || stream.MayRead(key("k")) != staysValid {
			t.Errorf("after %s: Identify returns %v, and Valid %v", change, err, stream.Valid())
		}
	}
}

func TestTokenDuringRotationOfTheSecret(t *testing.T) {
	before, _ := newAuthority(t, session.Passwords{Full: []string{"old"}})
	credentials := login(t, before, "root", "old")
	for _, c := range []struct {
		passwords session.Passwords
		want      role
	}{
		{session.Passwords{Full: []string{"new", "old"}}, operator},
		{session.Passwords{Full: []string{"new"}, Apps: []string{"old"}}, application},
		{session.Passwords{Full: []string{"new"}}, nobody},
	} {
		a, _ := newAuthority(t, c.passwords)
		if client, err := a.Identify(t.Context(), credentials); client.role != c.want {
			t.Errorf("%+v: role %d, %v", c.passwords, client.role, err)
		}
	}
}

// Backups and ACL LIST contain the hashes of passwords, and so the keys of tokens.
func TestTokenNeedsThePassword(t *testing.T) {
	a, _ := newAuthority(t, secrets, "shop on >pw", "other on >pw")
	hash := acl.HashPassword([]byte("pw"))
	valid := login(t, a, "shop", "pw").Token
	user, sealed, _ := strings.Cut(valid, ".")
	for name, token := range map[string]string{
		"made from the hash": sealToken(a.keys.get("shop", hash), "shop", hash),
		"made for nopass":    sealToken(a.keys.get("shop", anyPassword), "shop", ""),
		"of another user":    tokenEncoding.EncodeToString([]byte("other")) + "." + sealed,
		"truncated":          valid[:len(valid)-4],
		"only a name":        user + ".",
		"of etcd":            "sVqkRdMvbXzAcPwe.17",
	} {
		if _, err := a.Identify(t.Context(), Credentials{Token: token}); !errors.Is(err, ErrInvalidToken) {
			t.Errorf("token %s: %v", name, err)
		}
	}
}

// Nodes of different versions must accept each other's tokens.
func TestTokenFormatIsStable(t *testing.T) {
	const token = "cm9vdA.6yO6FKaAj2AXl_nvsGxVDLYQFMyPe2Ksj97i8NXgP4WDXGwuEu6AdyrG11LkKchma_QsDynYo3c63Q1U-Vi9fG-4PefwyYpABD9GWgVgQ_vysGaZesyH1WJIIE8"
	if client := identify(t, New(Config{Passwords: secrets}), Credentials{Token: token}); client.role != operator {
		t.Errorf("role %d", client.role)
	}
}

func FuzzToken(f *testing.F) {
	a := New(Config{Passwords: secrets})
	a.keys.iterations = 1
	f.Add("cm9vdA." + strings.Repeat("A", 123))
	f.Add(".")
	f.Fuzz(func(t *testing.T, token string) {
		if client, err := a.Identify(t.Context(), Credentials{Token: token}); err == nil || client.Valid() {
			t.Errorf("%q is accepted", token)
		}
	})
}

func TestClusterWithoutSecrets(t *testing.T) {
	limited := func(c net.Conn) bool {
		return c.(interface{ ConnectionState() tls.ConnectionState }).ConnectionState().ServerName == "limited"
	}
	a, _ := newAuthority(t, session.Passwords{Limited: limited}, "shop on >pw")
	for _, user := range []string{"root", "default", "unknown"} {
		if _, err := a.Login(t.Context(), user, "pw"); !errors.Is(err, ErrNotEnabled) || a.Enabled() {
			t.Errorf("log in as %s: %v", user, err)
		}
	}
	if _, err := a.Login(t.Context(), "shop", "wrong"); !errors.Is(err, ErrWrongPassword) {
		t.Errorf("wrong password of a user: %v", err)
	}
	certificate := &tls.ConnectionState{ServerName: "limited"}
	for _, c := range []struct {
		Credentials
		want role
	}{
		{Credentials{}, operator},
		{Credentials{Token: "sVqkRdMvbXzAcPwe.17"}, operator},
		{Credentials{TLS: &tls.ConnectionState{}}, operator},
		{Credentials{TLS: certificate}, application},
		{Credentials{TLS: certificate, User: "root", Password: "x"}, application},
		{Credentials{TLS: certificate, Token: "x"}, application},
		{login(t, a, "shop", "pw"), aclUser},
	} {
		if got := identify(t, a, c.Credentials).role; got != c.want {
			t.Errorf("%+v: role %d, want %d", c.Credentials, got, c.want)
		}
	}
}

func TestFailuresAreLogged(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var log strings.Builder
		a, users := newAuthority(t, secrets, "shop on >pw ~shop:* +get")
		a.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		ctx := WithPeer(t.Context(), "192.0.2.1:5")
		for range 3 {
			_, _ = a.Login(ctx, "shop", "guess")
		}
		client, _ := a.Identify(ctx, Credentials{User: "shop", Password: "pw"})
		client.MayRead(key("bank:1"))
		client.MayWrite(key("shop:1"))

		var got []string
		for _, e := range users.log.Latest(10) {
			got = append(got, e.Reason+" "+e.Object)
			if e.User != "shop" || !strings.Contains(e.Client, "addr=192.0.2.1:5") {
				t.Errorf("entry %+v", e)
			}
		}
		if strings.Join(got, ", ") != "command set, key bank:1, auth AUTH" || a.WrongPasswords() != 3 {
			t.Errorf("ACL LOG has %q after %d wrong passwords", got, a.WrongPasswords())
		}
		if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "192.0.2.1:5") || strings.Contains(text, "guess") {
			t.Errorf("log: %s", text)
		}
	})
}

func TestCheckOrigin(t *testing.T) {
	for _, c := range []struct {
		url, origin, agent string
		refused            bool
	}{
		{"http://etcd:2379/v2/keys/a", "", "curl/8", false},
		{"http://127.0.0.1:2379/v2/keys/a", "", "Mozilla/5.0", false},
		{"http://[::1]/v2/keys/a", "", "Mozilla/5.0", false},
		{"http://localhost:2379/v2/keys/a", "", "Mozilla/5.0", false},
		{"http://etcd:2379/version", "", "Mozilla/5.0", false},
		{"http://example.org:2379/v2/keys/a", "", "Mozilla/5.0", true},
		{"http://127.0.0.1:2379/v3/kv/put", "http://example.org", "Mozilla/5.0", true},
	} {
		r := httptest.NewRequestWithContext(t.Context(), "GET", c.url, nil)
		r.Header.Set("Origin", c.origin)
		r.Header.Set("User-Agent", c.agent)
		if err := Open().CheckOrigin(r); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
		if err := New(Config{Passwords: secrets}).CheckOrigin(r); err != nil {
			t.Errorf("%+v with secrets: %v", c, err)
		}
	}
}
