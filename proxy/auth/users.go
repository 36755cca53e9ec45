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

// userFile holds the users of an htpasswd file. Only one goroutine may call reload. The other
// methods are safe for concurrent use.
type userFile struct {
	path     string
	loaded   fileStamp         // the version of the file that was loaded
	lastSeen fileStamp         // the version that the previous call of reload saw
	cacheKey [sha256.Size]byte // random key for cacheHash
	byName   atomic.Pointer[map[string]*user]
}

// user is one line of the file.
type user struct {
	name           []byte
	hash           []byte                            // bcrypt
	cachedPassword atomic.Pointer[[sha256.Size]byte] // cacheHash of the last correct password
}

// maxBcryptCost is the highest cost that htpasswd offers. Each step doubles the time of a check.
const maxBcryptCost = 17

// openUserFile loads the htpasswd file at path. It fails if the file has an invalid line or no
// users.
func openUserFile(path string) (*userFile, error) {
	u := &userFile{path: path, loaded: stampOf(path)}
	_, _ = rand.Read(u.cacheKey[:]) // never returns an error
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w; create the file with: htpasswd -B -c %s NAME", err, path)
	}
	list, errs := parseUsers(path, text)
	if len(errs) == 0 && len(list) == 0 {
		errs = []error{fmt.Errorf("%s has no users; add one with: htpasswd -B %[1]s NAME", path)}
	}
	u.byName.Store(&list)
	return u, errors.Join(errs...)
}

// newlineNormalizer converts Windows and classic Mac line endings.
var newlineNormalizer = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// parseUsers returns the valid users in the text of an htpasswd file, and an error for each invalid
// line.
func parseUsers(path string, text []byte) (list map[string]*user, errs []error) {
	list = map[string]*user{}
	plain, err := tlscert.DecodeText(text)
	if err != nil {
		return list, []error{fmt.Errorf("%s: %w", path, err)}
	}
	lineNumber := 0
	for line := range strings.Lines(newlineNormalizer.Replace(plain)) {
		lineNumber++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, hash, ok := strings.Cut(line, ":")
		hash, _, _ = strings.Cut(hash, ":") // a comment may follow
		if !ok || name == "" || !http1.IsValue(name) {
			errs = append(errs, fmt.Errorf("%s, line %d is not NAME:PASSWORD; add users with: htpasswd -B %[1]s NAME", path, lineNumber))
			continue
		}
		if err := checkHash(hash); err != nil {
			errs = append(errs, fmt.Errorf("%s, line %d: the password of %s %w; set it again with: htpasswd -B %[1]s %[3]s", path, lineNumber, name, err))
			continue
		}
		if list[name] == nil { // as in Apache and nginx, the first line for a name wins
			list[name] = &user{name: []byte(name), hash: []byte(hash)}
		}
	}
	return list, errs
}

var (
	errNotBcrypt   = errors.New("is not hashed with bcrypt")
	errCostTooHigh = fmt.Errorf("has a cost over %d, so a check would take minutes", maxBcryptCost)
)

func checkHash(hash string) error {
	const bcryptHashLen = 60
	hasBcryptPrefix := strings.HasPrefix(hash, "$2a$") || strings.HasPrefix(hash, "$2b$") || strings.HasPrefix(hash, "$2y$")
	if !hasBcryptPrefix || len(hash) != bcryptHashLen {
		return errNotBcrypt
	}
	switch cost, err := bcrypt.Cost([]byte(hash)); {
	case err != nil:
		return errNotBcrypt
	case cost > maxBcryptCost:
		return errCostTooHigh
	}
	return nil
}

// reload rereads the file if it has changed and has been stable since the previous call. The wait
// is needed because programs truncate the file before they write it. Invalid lines are logged and
// skipped. If the file cannot be read, the previous users stay valid.
func (u *userFile) reload(log *slog.Logger) {
	current := stampOf(u.path)
	stable := current == u.lastSeen
	u.lastSeen = current
	if current == u.loaded || !stable {
		return
	}
	text, err := os.ReadFile(u.path)
	if stampOf(u.path) != current { // it changed while it was being read
		return
	}
	u.loaded = current
	if err != nil {
		log.Error("could not reload the htpasswd file; keeping the previous users", "err", err)
		return
	}
	list, errs := parseUsers(u.path, text)
	for _, err := range errs {
		log.Error("ignored an invalid line in the htpasswd file", "err", err)
	}
	// Keep the cached passwords of the users whose hashes are unchanged.
	for name, old := range *u.byName.Load() {
		if same := list[name]; same != nil && bytes.Equal(same.hash, old.hash) {
			list[name] = old
		}
	}
	u.byName.Store(&list)
	log.Info("reloaded the htpasswd file", "file", u.path, "users", len(list))
}

// find returns the user with the given name. For an unknown name it returns a nameless user whose
// password takes as long to check, so that response times do not reveal which names exist.
func (u *userFile) find(name []byte) *user {
	list := *u.byName.Load()
	if found := list[string(name)]; found != nil {
		return found
	}
	for _, other := range list { // borrow the hash of an arbitrary user
		return &user{hash: other.hash}
	}
	return new(user)
}

// matchesCache reports whether password is the last password that checkBcrypt accepted for the
// user.
func (u *userFile) matchesCache(who *user, password []byte) bool {
	cached := who.cachedPassword.Load()
	if cached == nil {
		return false
	}
	sum := u.cacheHash(password)
	return subtle.ConstantTimeCompare(sum[:], cached[:]) == 1
}

// cacheHash returns a fast keyed hash of password, so that the cache holds no passwords in the
// clear.
func (u *userFile) cacheHash(password []byte) [sha256.Size]byte {
	return sha256.Sum256(append(append(make([]byte, 0, 128), u.cacheKey[:]...), password...))
}

// checkBcrypt reports whether password is correct, and caches it if so. It is slow.
func (u *userFile) checkBcrypt(who *user, password []byte) bool {
	if bcrypt.CompareHashAndPassword(who.hash, password) != nil || who.name == nil {
		return false
	}
	sum := u.cacheHash(password)
	who.cachedPassword.Store(&sum)
	return true
}

// parseBasicAuth returns the user name and password in an Authorization header. ok is false if the
// header is not valid for the Basic scheme (RFC 7617).
func parseBasicAuth(header []byte) (name, password []byte, ok bool) {
	scheme, rest, _ := bytes.Cut(header, []byte(" "))
	if !bytes.EqualFold(scheme, []byte("basic")) {
		return nil, nil, false
	}
	text, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(rest))
	if err != nil {
		return nil, nil, false
	}
	return bytes.Cut(text, []byte(":"))
}

// fileStamp identifies a version of a file. It is zero if the file does not exist.
type fileStamp struct{ modified, size int64 }

func stampOf(file string) (s fileStamp) {
	if info, err := os.Stat(file); err == nil {
		s = fileStamp{modified: info.ModTime().UnixNano(), size: info.Size()}
	}
	return s
}
