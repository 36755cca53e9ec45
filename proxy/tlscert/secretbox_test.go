package tlscert

import (
	"errors"
	"strings"
	"testing"
)

func newTestBox(t testing.TB, purpose string, secrets ...string) *SecretBox {
	t.Helper()
	b, err := NewSecretBox(Secrets{Cluster: secrets}, purpose)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func mustSeal(t testing.TB, b *SecretBox, plain string) string {
	t.Helper()
	text, err := b.Seal([]byte(plain))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// unsealed is a value as early versions stored it when there was no secret.
const unsealed = "open:cHJpdmF0ZQ=="

// Sealed text differs each time, and can be opened only undamaged and with the same secret and
// purpose.
func TestSeal(t *testing.T) {
	a := newTestBox(t, "certificates", "secret")
	text := mustSeal(t, a, "private")
	if strings.Contains(text, "private") || text == mustSeal(t, a, "private") {
		t.Errorf("%q", text)
	}
	if got, err := newTestBox(t, "certificates", "secret").Open(text); err != nil || string(got) != "private" {
		t.Errorf("%q, %v", got, err)
	}
	noSecret := newTestBox(t, "certificates")
	for name, open := range map[string]func() ([]byte, error){
		"another secret":  func() ([]byte, error) { return newTestBox(t, "certificates", "other").Open(text) },
		"another purpose": func() ([]byte, error) { return newTestBox(t, "tickets", "secret").Open(text) },
		"no secret":       func() ([]byte, error) { return noSecret.Open(text) },
		"damaged":         func() ([]byte, error) { return a.Open(text[:len(text)-8] + "AAAAAAA=") },
		"truncated":       func() ([]byte, error) { return a.Open(text[:20]) },
		"empty":           func() ([]byte, error) { return a.Open("") },
		"unencrypted":     func() ([]byte, error) { return a.Open(unsealed) },
		"no known prefix": func() ([]byte, error) { return noSecret.OpenAny("private") },
	} {
		if got, err := open(); !errors.Is(err, errDecrypt) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// Without a secret, nothing is sealed, but unencrypted values from earlier versions can be read:
// always by OpenAny, and by Open only if there is no secret. Secrets.Own, which only one process
// knows, encrypts if there is no cluster secret.
func TestNothingPrivateInTheClear(t *testing.T) {
	noSecret := newTestBox(t, "certificates")
	if text, err := noSecret.Seal([]byte("private")); !errors.Is(err, ErrNoSecret) || text != "" || !strings.Contains(err.Error(), "--secret-file=") {
		t.Errorf("%q, %v", text, err)
	}
	for _, b := range []*SecretBox{noSecret, newTestBox(t, "certificates", "secret")} {
		if got, err := b.OpenAny(unsealed); err != nil || string(got) != "private" {
			t.Errorf("%q, %v", got, err)
		}
	}
	if got, err := noSecret.Open(unsealed); err != nil || string(got) != "private" {
		t.Errorf("%q, %v", got, err)
	}
	own, err := NewSecretBox(Secrets{Own: "of this machine"}, "certificates")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := own.Open(mustSeal(t, own, "private")); err != nil || string(got) != "private" {
		t.Errorf("%q, %v", got, err)
	}
	if text, stale := own.Reseal(unsealed); stale {
		t.Errorf("%q cannot be read by an early version without a secret", text)
	}
}

// A value that was encrypted with an old secret is re-encrypted with the first secret.
func TestSecretBoxReseal(t *testing.T) {
	old, both, next := newTestBox(t, "x", "old"), newTestBox(t, "x", "new", "old"), newTestBox(t, "x", "new")
	for _, text := range []string{mustSeal(t, old, "private"), unsealed} {
		renewed, stale := both.Reseal(text)
		if got, err := next.Open(renewed); !stale || err != nil || string(got) != "private" {
			t.Errorf("%s: %v, %q, %v", text, stale, got, err)
		}
	}
	if text, stale := both.Reseal(mustSeal(t, next, "private")); stale {
		t.Errorf("%q", text)
	}
	if text, stale := next.Reseal(mustSeal(t, old, "private")); stale {
		t.Errorf("resealed without the secret that opens it: %q", text)
	}
}

// Text that was not sealed with the secret never opens.
func FuzzOpen(f *testing.F) {
	f.Add("sealed:AAAA")
	f.Add("open:AAAA")
	b := newTestBox(f, "x", "secret", "other")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := b.Open(text); err == nil && text != "" {
			t.Fatalf("%q was opened", text)
		}
	})
}
