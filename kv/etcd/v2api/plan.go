package v2api

import (
	"fmt"
	"net/http"
	"strings"

	"pingd/kv/engine/mvcc"
)

// plan is a write as one transaction. Its comparisons are the facts about the tree that the plan
// relies on. Its first operation changes the subject of the write.
type plan struct {
	tree tree
	req  *keysRequest
	txn  mvcc.Txn

	cause   mvcc.Cause
	deletes bool
	// dir is set if the subject is a directory after a put, or was one before a delete.
	dir bool
	// previous is what the tree holds at the path, if existed is set.
	previous entry
	existed  bool
}

// planWrite returns the transaction for a PUT, POST or DELETE, or the reason why the tree does not
// allow the write.
func planWrite(t tree, req *keysRequest) (*plan, error) {
	p := &plan{tree: t, req: req}
	if req.method == http.MethodPost {
		p.cause = mvcc.Created
		return p, p.appendInOrder()
	}
	if req.path == root && req.method == http.MethodDelete && req.compares() {
		return nil, p.refuse(notAFile, "")
	}
	if req.path == root {
		return nil, p.refuse(rootReadOnly, root)
	}
	p.previous, p.existed = t.find(req.path)
	var err error
	switch {
	case req.method == http.MethodDelete:
		err = p.delete()
	case req.prevExist == mustNotExist:
		p.cause = mvcc.Created
		err = p.create()
	case req.compares():
		p.cause = mvcc.Swapped
		err = p.update()
	case req.prevExist == mustExist:
		p.cause = mvcc.Updated
		err = p.update()
	default:
		err = p.set()
	}
	return p, err
}

func (p *plan) refuse(code errorCode, cause string) error {
	return newError(code, cause, p.tree.Revision())
}

// requireAbsent makes the transaction depend on a range being empty.
func (p *plan) requireAbsent(r mvcc.KeyRange) {
	p.txn.Compare = append(p.txn.Compare, mvcc.Compare{KeyRange: r, Target: mvcc.CompareVersion, Result: mvcc.Equal})
}

// requirePresent makes the transaction depend on a range not being empty.
func (p *plan) requirePresent(r mvcc.KeyRange) {
	p.txn.Compare = append(p.txn.Compare, mvcc.Compare{KeyRange: r, Target: mvcc.CompareVersion, Result: mvcc.Greater})
}

// requireDirectory makes the transaction depend on the path still being a directory.
func (p *plan) requireDirectory() {
	p.requireAbsent(single(p.req.path))
	marker := single(MarkerPrefix + p.req.path)
	if p.previous.kv != nil {
		p.requirePresent(marker)
		return
	}
	p.requireAbsent(marker)
	p.requirePresent(mvcc.KeyRange{Key: p.tree.first(below(p.req.path)).Key})
}

// requireEmpty makes the transaction depend on the path having no children.
func (p *plan) requireEmpty() {
	p.requireAbsent(below(p.req.path))
	p.requireAbsent(below(MarkerPrefix + p.req.path))
}

// requireMatchingFile checks the conditions prevValue and prevIndex, if there are any, and makes the
// transaction depend on them.
func (p *plan) requireMatchingFile() error {
	req, kv, key := p.req, p.previous.kv, single(p.req.path)
	p.requirePresent(key)
	var mismatches []string
	if req.prevValue != "" {
		p.txn.Compare = append(p.txn.Compare, mvcc.Compare{KeyRange: key, Target: mvcc.CompareValue, Value: []byte(req.prevValue)})
		if req.prevValue != string(kv.Value) {
			mismatches = append(mismatches, fmt.Sprintf("[%s != %s]", req.prevValue, kv.Value))
		}
	}
	if req.prevIndex != 0 {
		p.txn.Compare = append(p.txn.Compare, mvcc.Compare{KeyRange: key, Target: mvcc.CompareModRevision, Number: req.prevIndex})
		if req.prevIndex != kv.ModRevision {
			mismatches = append(mismatches, fmt.Sprintf("[%d != %d]", req.prevIndex, kv.ModRevision))
		}
	}
	if len(mismatches) > 0 {
		return p.refuse(compareFailed, strings.Join(mismatches, " "))
	}
	return nil
}

func (p *plan) addPut(put mvcc.Put) {
	p.txn.Success = append(p.txn.Success, mvcc.Op{Put: &put})
}

func (p *plan) addDelete(r mvcc.KeyRange, prevKV bool) {
	p.txn.Success = append(p.txn.Success, mvcc.Op{Delete: &mvcc.Delete{KeyRange: r, PrevKV: prevKV, Cause: p.cause}})
}

// recordedCause returns the cause of a put in the history. Waiting clients do not see a refresh.
func (p *plan) recordedCause() mvcc.Cause {
	if p.req.refresh && p.existed && p.previous.dir == p.dir {
		return mvcc.Refreshed
	}
	return p.cause
}

// keepsValue reports whether the write is a refresh of a file.
func (p *plan) keepsValue() bool { return p.req.refresh && p.existed && !p.dir }

func (p *plan) putFile() {
	p.addPut(mvcc.Put{
		Key:         []byte(p.req.path),
		Value:       []byte(p.req.value),
		IgnoreValue: p.keepsValue(),
		TTL:         p.req.ttl,
		Cause:       p.recordedCause(),
		PrevKV:      true,
	})
}

func (p *plan) putDirectory(dir string) {
	p.dir = true
	marker := mvcc.Put{Key: []byte(MarkerPrefix + dir), Cause: p.recordedCause(), PrevKV: true}
	if p.req.ttl == 0 {
		p.addPut(marker)
		p.addDelete(single(TimerPrefix+dir), false)
		return
	}
	marker.Value = []byte(HasTimer)
	p.addPut(marker)
	p.addPut(mvcc.Put{Key: []byte(TimerPrefix + dir), TTL: p.req.ttl})
}

// createParents creates the missing markers of the directories above a path.
func (p *plan) createParents(child string) error {
	for parent := range parents(child) {
		if _, isFile := p.tree.file(parent); isFile {
			return p.refuse(notADirectory, parent)
		}
		p.requireAbsent(single(parent))
		marker := single(MarkerPrefix + parent)
		if p.tree.Get(marker.Key) != nil {
			p.requirePresent(marker)
		} else {
			p.requireAbsent(marker)
			p.addPut(mvcc.Put{Key: marker.Key})
		}
	}
	return nil
}

// create adds a file or a directory at a path that must be free.
func (p *plan) create() error {
	if p.existed {
		return p.refuse(keyExists, p.req.path)
	}
	// If another client creates the file first, a plain set may overwrite it.
	if p.cause == mvcc.Created || p.req.dir {
		p.requireAbsent(single(p.req.path))
	}
	p.requireAbsent(single(MarkerPrefix + p.req.path))
	p.requireEmpty()
	if p.req.dir {
		p.putDirectory(p.req.path)
	} else {
		p.putFile()
	}
	return p.createParents(p.req.path)
}

// set creates an entry or replaces a file.
func (p *plan) set() error {
	switch {
	case !p.existed && p.req.refresh:
		return p.tree.notFound(p.req.path)
	case !p.existed:
		return p.create()
	case p.previous.dir:
		return p.refuse(notAFile, p.req.path)
	}
	p.requirePresent(single(p.req.path))
	if !p.req.dir {
		p.putFile()
		return nil
	}
	p.putDirectory(p.req.path)
	p.addDelete(single(p.req.path), true)
	return p.createParents(p.req.path)
}

// update changes a file, or the TTL of a directory, that must exist.
func (p *plan) update() error {
	switch {
	case !p.existed:
		return p.tree.notFound(p.req.path)
	case !p.previous.dir:
		p.putFile()
		return p.requireMatchingFile()
	case p.req.compares() || p.req.value != "":
		return p.refuse(notAFile, p.req.path)
	}
	p.requireDirectory()
	p.putDirectory(p.req.path)
	return p.createParents(p.req.path)
}

// appendInOrder plans a POST, which creates an in-order key. The key is named after the revision of
// the write, so the keys of a directory sort in the order of their creation.
func (p *plan) appendInOrder() error {
	prefix := withSlash(p.req.path)
	if !p.req.dir {
		p.addPut(mvcc.Put{Key: []byte(prefix), Sequential: true, Value: []byte(p.req.value), TTL: p.req.ttl, Cause: p.cause})
		return p.createParents(prefix)
	}
	p.dir = true
	marker := mvcc.Put{Key: []byte(MarkerPrefix + prefix), Sequential: true, Cause: p.cause}
	if p.req.ttl == 0 {
		p.addPut(marker)
	} else {
		marker.Value = []byte(HasTimer)
		p.addPut(marker)
		p.addPut(mvcc.Put{Key: []byte(TimerPrefix + prefix), Sequential: true, TTL: p.req.ttl})
	}
	return p.createParents(prefix)
}

func (p *plan) delete() error {
	req := p.req
	p.deletes = true
	if req.compares() {
		p.cause = mvcc.Swapped
	}
	switch {
	case !p.existed:
		return p.tree.notFound(req.path)
	case !p.previous.dir:
		p.addDelete(single(req.path), true)
		return p.requireMatchingFile()
	case req.compares() || !req.dir && !req.recursive:
		return p.refuse(notAFile, req.path)
	case !req.recursive:
		if p.tree.first(below(req.path)) != nil || p.tree.first(below(MarkerPrefix+req.path)) != nil {
			return p.refuse(directoryNotEmpty, req.path)
		}
		p.requireEmpty()
	}
	p.requireDirectory()
	p.deleteDirectory(req.path)
	return nil
}

// deleteDirectory removes a directory with everything in it.
func (p *plan) deleteDirectory(dir string) {
	p.dir = true
	p.addDelete(single(MarkerPrefix+dir), true)
	p.addDelete(below(dir), false)
	p.addDelete(below(MarkerPrefix+dir), false)
	p.addDelete(single(TimerPrefix+dir), false)
	p.addDelete(below(TimerPrefix+dir), false)
}

// outcome returns the response to a write whose transaction has succeeded.
func (p *plan) outcome(response *mvcc.Response, now int64) event {
	req, revision := p.req, response.Revision
	n := &node{Key: req.path, Dir: p.dir, ModifiedIndex: revision, CreatedIndex: revision}
	if req.method == http.MethodPost {
		n.Key = fmt.Sprintf("%s%020d", withSlash(req.path), revision)
	}
	e := event{Action: actionOf(p.cause, p.deletes), Node: n}

	// The entry may have changed since the plan was made, in ways that the plan does not depend on.
	previous := p.previous
	if kv := replacedKey(response.Txn); kv != nil {
		previous = entry{path: req.path, dir: string(kv.Key) != req.path, kv: kv}
	}
	if p.existed || previous.kv != nil {
		e.PrevNode = p.tree.describe(previous, now)
		if previous.dir == p.dir && (previous.kv != nil || p.deletes) {
			n.CreatedIndex = e.PrevNode.CreatedIndex
		}
	}
	if p.deletes {
		return e
	}
	if p.keepsValue() {
		n.Value = e.PrevNode.Value
	} else if !p.dir {
		n.Value = &req.value
	}
	if req.ttl != 0 {
		n.setDeadline(now+req.ttl*1000, now)
	}
	return e
}

// replacedKey returns the file or marker that a transaction has replaced or deleted, or nil.
func replacedKey(result *mvcc.TxnResult) *mvcc.KeyValue {
	for _, r := range result.Results {
		if r.Put != nil && r.Put.Prev != nil {
			return r.Put.Prev
		}
		if r.Delete != nil && len(r.Delete.Prev) > 0 {
			return r.Delete.Prev[0]
		}
	}
	return nil
}
