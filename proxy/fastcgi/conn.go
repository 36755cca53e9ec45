package fastcgi

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"pingd/proxy/http1"
)

// Conn is a connection for one request. One goroutine may read while another writes.
type Conn struct {
	net.Conn
	site *Site
	ends Ends
	log  func(string)

	// Of the writer.
	*draft  // nil: no request yet, or all of it has been written
	script  script
	kind    http1.BodyKind // once begun
	begun   bool
	left    int64
	chunks  http1.Chunked
	spool   spool // of a body whose length is not known yet
	unsent  int   // of the records in out, at the end
	owed    bool  // the last byte that Write was given counts once these have left
	refused bool

	// Of the reader.
	records records
	in      *inbox
	unread  []byte // of in
	ready   []byte // to be returned before what is unread
	answer  response
	over    bool
	end     error // of Read, once it is over

	mu       sync.Mutex
	own      []byte // answers without the application
	alone    bool   // nothing else follows them
	bodiless bool   // the response has no body: the request is HEAD
}

// draft is the memory for a request that is being written.
type draft struct {
	head    []byte // as far as it has come
	request http1.Request
	out     []byte // records
}

var drafts = sync.Pool{New: func() any { return new(draft) }}

// inbox is the memory for what is being read.
type inbox struct {
	raw  [16 << 10]byte
	text []byte // the head of a response, and what came with it
}

var inboxes = sync.Pool{New: func() any { return new(inbox) }}

// NewConn returns a Conn for a request to site over c. log gets what the application says on its standard error.
func NewConn(c net.Conn, site *Site, ends Ends, log func(text string)) *Conn {
	return &Conn{Conn: c, site: site, ends: ends, log: log}
}

// DelayedByOthers tells rawconn that a write can continue after its deadline, and that no other stream delays it.
func (c *Conn) DelayedByOthers() bool { return false }

// BlocksOnEmptyRead tells rawconn that a Read without a buffer waits for a part of the response.
func (c *Conn) BlocksOnEmptyRead() {}

// Ready reports whether a Read returns at once.
func (c *Conn) Ready() bool { return len(c.ready) > 0 || c.over }

// Write takes a part of the request.
func (c *Conn) Write(p []byte) (n int, err error) {
	if c.owed && len(p) > 0 {
		if err := c.flush(); err != nil {
			return 0, err
		}
		c.owed, n = false, 1
	}
	for n < len(p) {
		m, err := c.take(p[n:min(len(p), n+mostContent)])
		if err != nil {
			return n, err
		}
		n += m
		if err := c.flush(); err != nil {
			c.owed = true
			return n - 1, err
		}
	}
	return n, nil
}

// flush writes the records, and those of a body that was kept.
func (c *Conn) flush() error {
	for c.draft != nil {
		for c.unsent > 0 {
			n, err := c.Conn.Write(c.out[len(c.out)-c.unsent:])
			c.unsent -= n
			if err != nil {
				return err
			}
		}
		c.out = c.out[:0]
		switch {
		case c.written():
			drafts.Put(c.draft)
			c.draft = nil
			return nil
		case !c.chunks.Done():
			return nil
		}
		part, err := c.spool.next()
		if err != nil {
			return err
		}
		c.send(stdin, part)
		if c.spool.size == 0 {
			c.send(stdin, nil)
		}
	}
	return nil
}

// written reports whether nothing of the request is left.
func (c *Conn) written() bool {
	switch {
	case c.refused:
		return true
	case c.kind == http1.ChunkedBody:
		return c.chunks.Done() && c.spool.size == 0
	}
	return c.begun && c.left == 0
}

func (c *Conn) send(k kind, content []byte) {
	c.out = appendRecord(c.out, k, content)
	c.unsent = len(c.out)
}

// take makes records of a part of the request, and returns how much of it that was.
func (c *Conn) take(p []byte) (int, error) {
	switch {
	case c.refused:
		return len(p), nil
	case !c.begun:
		return c.begin(p)
	case c.kind == http1.ChunkedBody && !c.chunks.Done():
		n, data, herr := c.chunks.Next(p)
		if herr != nil {
			return n, herr
		}
		if err := c.spool.add(data); err != nil {
			c.log("a request body of unknown length was not kept for the application: " + err.Error())
			c.refuse(errNotKept)
			return len(p), nil
		}
		if c.chunks.Done() {
			c.start(strconv.AppendInt(nil, c.spool.size, 10))
			if c.spool.size == 0 {
				c.send(stdin, nil)
			}
		}
		return n, nil
	case c.left > 0:
		data := p[:min(int64(len(p)), c.left)]
		c.send(stdin, data)
		if c.left -= int64(len(data)); c.left == 0 {
			c.send(stdin, nil)
		}
		return len(data), nil
	}
	return len(p), nil // nothing follows a request
}

// Answers without the application.
var (
	errNoScript = &http1.Error{Status: 404, Reason: "there is no such file or script"}
	errNotKept  = &http1.Error{Status: 413, Reason: "the request body does not announce its length, and is too large to be kept"}
)

// errHead means a bug in the caller, which has checked the request.
var errHead = errors.New("malformed HTTP/1.1 request")

// begin reads the head of the request.
func (c *Conn) begin(p []byte) (int, error) {
	if c.draft == nil {
		c.draft = drafts.Get().(*draft)
		c.head = c.head[:0]
	}
	before := len(c.head)
	if before == 0 {
		c.request.Reset(http1.Limits{Head: 1<<16 - 1}) // the proxy has added fields to what it has checked
	}
	c.head = append(c.head, p...)
	size, herr := c.request.Parse(c.head)
	switch {
	case herr != nil:
		return 0, errHead
	case size == 0:
		return len(p), nil
	}
	c.head, c.begun = c.head[:size], true
	if c.request.Method == http1.HEAD {
		c.mu.Lock()
		c.bodiless = true
		c.mu.Unlock()
	}
	path, _, _ := bytes.Cut(c.request.Path(c.head), []byte("?"))
	var ok bool
	if c.script, ok = c.site.find(string(path)); !ok {
		c.refuse(errNoScript)
		return size - before, nil
	}
	if c.kind, c.left = c.request.Body(); c.kind == http1.ChunkedBody {
		c.chunks.Reset(false)
	} else {
		c.start(c.request.Value(c.head, "content-length"))
		if c.kind == http1.NoBody {
			c.send(stdin, nil)
		}
	}
	if c.request.Expect100 && c.kind != http1.NoBody { // FastCGI has no word for it
		c.tell("HTTP/1.1 100 Continue\r\n\r\n", false)
	}
	return size - before, nil
}

// start begins the request with its parameters. length is that of the body.
func (c *Conn) start(length []byte) {
	const responder = 1
	c.out = appendRecord(c.out, beginRequest, []byte{0, responder, 0, 0, 0, 0, 0, 0})
	at := len(c.out)
	c.out = c.site.appendParams(openRecord(c.out), &c.request, c.head, c.script, length, c.ends)
	c.out = closeRecord(c.out, at, params)
	c.send(params, nil)
}

// tell adds an answer of the proxy's own; with alone the application says nothing.
func (c *Conn) tell(text string, alone bool) {
	c.mu.Lock()
	c.own, c.alone = append(c.own, text...), alone
	c.mu.Unlock()
}

// refuse answers the request without the application. The closed connection wakes the reader.
func (c *Conn) refuse(e *http1.Error) {
	text := e.Reason + "\n"
	c.tell("HTTP/1.1 "+strconv.Itoa(e.Status)+" "+http.StatusText(e.Status)+"\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: "+
		strconv.Itoa(len(text))+"\r\n\r\n"+text, true)
	c.refused, c.unsent = true, 0
	_ = c.Conn.Close()
}

// Read returns what has come of the response, and waits if that is nothing.
func (c *Conn) Read(p []byte) (n int, err error) {
	for {
		if len(c.ready) == 0 {
			c.takeOwn()
		}
		if len(c.ready) > 0 {
			m := copy(p[n:], c.ready)
			c.ready = c.ready[m:]
			if n += m; n == len(p) {
				return n, nil
			}
		}
		switch {
		case len(c.unread) > 0 && !c.over:
			c.parse()
		case n > 0:
			return n, nil
		case c.over:
			return 0, c.end
		default:
			if err := c.receive(); err != nil {
				return 0, err
			}
		}
	}
}

// receive reads from the application.
func (c *Conn) receive() error {
	if c.in == nil {
		c.in = inboxes.Get().(*inbox)
	}
	n, err := c.Conn.Read(c.in.raw[:])
	if c.unread = c.in.raw[:n]; err == nil {
		return nil
	}
	if c.takeOwn(); c.over { // refuse has closed the connection
		return nil
	}
	if errors.Is(err, io.EOF) && c.answer.whole {
		return io.ErrUnexpectedEOF // the end of a body without length is a record
	}
	return err
}

// takeOwn makes the answers of tell ready.
func (c *Conn) takeOwn() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ready, c.own = c.own, nil
	if c.alone && !c.over {
		c.over, c.end = true, io.EOF
	}
}

// said logs what the application says, with the remedy where php-fpm does not even name the file.
func (c *Conn) said(text string) {
	if strings.HasSuffix(text, "Primary script unknown") {
		text += ": there is no such file below " + c.site.Root + " for the application, or it may not read it; fastcgi-root=/srv/www names the directory as the application sees it"
	}
	c.log(text)
}

// parse handles the next part of a record.
func (c *Conn) parse() {
	n, k, data, last, err := c.records.Next(c.unread)
	c.unread = c.unread[n:]
	switch {
	case err != nil && c.answer.whole:
		c.finish(err)
	case err != nil:
		c.log("this is not FastCGI; if the server speaks HTTP, leave proto=fastcgi out")
		c.ready = []byte("not HTTP\r\n\r\n") // for which the proxy has its answer
		c.finish(io.EOF)
	case k == stdout && c.answer.whole:
		c.ready = data
	case k == stdout:
		c.in.text = c.answer.add(c.in.text[:0], data, c.rest())
		c.ready = c.in.text
	case k == stderr:
		c.answer.complain(data, last, c.said)
	case k == endRequest && last:
		c.finish(io.EOF)
	}
}

// rest returns the size of the body in what is unread, -1 if the response does not end there.
func (c *Conn) rest() (size int) {
	c.mu.Lock()
	bodiless := c.bodiless
	c.mu.Unlock()
	if bodiless {
		return -1
	}
	ahead := c.records
	for p := c.unread; len(p) > 0; {
		n, k, data, last, err := ahead.Next(p)
		p = p[n:]
		switch {
		case err != nil:
			return -1
		case k == stdout:
			size += len(data)
		case k == endRequest && last:
			return size
		}
	}
	return -1
}

// finish ends the response. err is what Read returns from then on.
func (c *Conn) finish(err error) {
	c.over, c.end, c.unread = true, err, nil
	inboxes.Put(c.in)
	c.in = nil
}

// Close closes the connection.
func (c *Conn) Close() error {
	c.spool.close()
	return c.Conn.Close()
}
