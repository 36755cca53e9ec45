package auth

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"

	"golang.org/x/crypto/bcrypt"

	"pingd/proxy/http1"
	"pingd/proxy/tlscert"
)

// users are those who may use a route, as a file of htpasswd lists them. A check of a password
// is slow on purpose, so the last right one of each user is remembered as a keyed hash.
type users struct {
	path  string
	stamp stamp // of what was read
	seen  stamp // at the last look
	key   [sha256.Size]byte
	list  atomic.Pointer[map[string]*user]
}

// user is one line of the file.
type user struct {
	name  []byte
	hash  []byte // bcrypt
	right atomic.Pointer[[sha256.Size]byte]
}

// costliest is the highest cost that htpasswd offers: each step doubles the time of a check.
const costliest = 17

// openUsers reads the file at path. An error says what to type.
func openUsers(path string) (*users, error) {
	u := &users{path: path, stamp: stampOf(path)}
	_, _ = rand.Read(u.key[:]) // never fails: crypto/rand ends the process instead
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w; htpasswd -B -c %s NAME makes such a file", err, path)
	}
	list, wrong := parseUsers(path, text)
	if len(wrong) == 0 && len(list) == 0 {
		wrong = []error{fmt.Errorf("%s has no users; htpasswd -B %[1]s NAME adds one", path)}
	}
	u.list.Store(&list)
	return u, errors.Join(wrong...)
}

// lineEnds replaces those of other systems.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// parseUsers returns the users of a file, and what is wrong with the other lines.
func parseUsers(path string, text []byte) (list map[string]*user, wrong []error) {
	list = map[string]*user{}
	plain, err := tlscert.Text(text)
	if err != nil {
		return list, []error{fmt.Errorf("%s: %w", path, err)}
	}
	n := 0
	for line := range strings.Lines(lineEnds.Replace(plain)) {
		n++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, hash, ok := strings.Cut(line, ":")
		hash, _, _ = strings.Cut(hash, ":") // a comment may follow
		if !ok || name == "" || !http1.IsValue(name) {
			wrong = append(wrong, fmt.Errorf("%s, line %d is not NAME:PASSWORD; htpasswd -B %[1]s NAME adds a user", path, n))
			continue
		}
		if err := checkHash(hash); err != nil {
			wrong = append(wrong, fmt.Errorf("%s, line %d: the password of %s %w; htpasswd -B %[1]s %[3]s sets it anew", path, n, name, err))
			continue
		}
		if list[name] == nil { // as for Apache and nginx, the first line of a name counts
			list[name] = &user{name: []byte(name), hash: []byte(hash)}
		}
	}
	return list, wrong
}

var (
	errNotBcrypt = errors.New("is not hashed with bcrypt")
	errCostly    = fmt.Errorf("has a cost over %d, a check would take minutes", costliest)
)

func checkHash(hash string) error {
	if !strings.HasPrefix(hash, "$2a$") && !strings.HasPrefix(hash, "$2b$") && !strings.HasPrefix(hash, "$2y$") || len(hash) != 60 {
		return errNotBcrypt
	}
	switch cost, err := bcrypt.Cost([]byte(hash)); {
	case err != nil:
		return errNotBcrypt
	case cost > costliest:
		return errCostly
	}
	return nil
}

// reload reads the file again if it has changed, and is the same as at the last look: a program that is writing it
// has emptied it first. Lines that cannot be used are logged; a file that cannot be read changes nothing.
func (u *users) reload(log *slog.Logger) {
	now := stampOf(u.path)
	still := now == u.seen
	u.seen = now
	if now == u.stamp || !still {
		return
	}
	text, err := os.ReadFile(u.path)
	if stampOf(u.path) != now {
		return
	}
	u.stamp = now
	if err != nil {
		log.Error("could not read the users of a route; the previous ones stay", "err", err)
		return
	}
	list, wrong := parseUsers(u.path, text)
	for _, err := range wrong {
		log.Error("ignored a user of a route", "err", err)
	}
	for name, old := range *u.list.Load() {
		if same := list[name]; same != nil && bytes.Equal(same.hash, old.hash) {
			list[name] = old
		}
	}
	u.list.Store(&list)
	log.Info("read the users of a route", "file", u.path, "users", len(list))
}

// find returns the user of a name. For an unknown one it returns a nameless user whose password costs
// as much to check, so that the time does not tell which names exist.
func (u *users) find(name []byte) *user {
	list := *u.list.Load()
	if found := list[string(name)]; found != nil {
		return found
	}
	for _, other := range list {
		return &user{hash: other.hash}
	}
	return new(user)
}

// remembers reports whether password was the user's when it was checked last.
func (u *users) remembers(who *user, password []byte) bool {
	right := who.right.Load()
	if right == nil {
		return false
	}
	sum := u.sum(password)
	return subtle.ConstantTimeCompare(sum[:], right[:]) == 1
}

func (u *users) sum(password []byte) [sha256.Size]byte {
	return sha256.Sum256(append(append(make([]byte, 0, 128), u.key[:]...), password...))
}

// check compares password with the user's. It takes long.
func (u *users) check(who *user, password []byte) bool {
	if bcrypt.CompareHashAndPassword(who.hash, password) != nil || who.name == nil {
		return false
	}
	sum := u.sum(password)
	who.right.Store(&sum)
	return true
}

// credentials returns name and password of an Authorization field, ok=false if it has none of the
// basic scheme (RFC 7617).
func credentials(field []byte) (name, password []byte, ok bool) {
	scheme, rest, _ := bytes.Cut(field, []byte(" "))
	if !bytes.EqualFold(scheme, []byte("basic")) {
		return nil, nil, false
	}
	text, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(rest))
	if err != nil {
		return nil, nil, false
	}
	return bytes.Cut(text, []byte(":"))
}

// stamp changes with a file.
type stamp struct{ modified, size int64 }

func stampOf(file string) (s stamp) {
	if info, err := os.Stat(file); err == nil {
		s = stamp{info.ModTime().UnixNano(), info.Size()}
	}
	return s
}
