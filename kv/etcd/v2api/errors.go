package v2api

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"pingd/kv/engine/mvcc"
)

// errorCode is the number by which clients recognize an error of the keys API.
type errorCode int

const (
	keyNotFound       errorCode = 100
	compareFailed     errorCode = 101
	notAFile          errorCode = 102
	notADirectory     errorCode = 104
	keyExists         errorCode = 105
	rootReadOnly      errorCode = 107
	directoryNotEmpty errorCode = 108
	unauthorized      errorCode = 110
	emptyPrevValue    errorCode = 201
	invalidTTL        errorCode = 202
	invalidIndex      errorCode = 203
	invalidField      errorCode = 209
	invalidForm       errorCode = 210
	refreshWithValue  errorCode = 211
	refreshWithoutTTL errorCode = 212
	internalError     errorCode = 300
	indexCleared      errorCode = 401
)

// errorResponses holds the status and the message that the protocol prescribes for each code.
var errorResponses = map[errorCode]struct {
	status  int
	message string
}{
	keyNotFound:       {http.StatusNotFound, "Key not found"},
	compareFailed:     {http.StatusPreconditionFailed, "Compare failed"},
	notAFile:          {http.StatusForbidden, "Not a file"},
	notADirectory:     {http.StatusBadRequest, "Not a directory"},
	keyExists:         {http.StatusPreconditionFailed, "Key already exists"},
	rootReadOnly:      {http.StatusBadRequest, "Root is read only"},
	directoryNotEmpty: {http.StatusForbidden, "Directory not empty"},
	unauthorized:      {http.StatusUnauthorized, "The request requires user authentication"},
	emptyPrevValue:    {http.StatusBadRequest, "PrevValue is Required in POST form"},
	invalidTTL:        {http.StatusBadRequest, "The given TTL in POST form is not a number"},
	invalidIndex:      {http.StatusBadRequest, "The given index in POST form is not a number"},
	invalidField:      {http.StatusBadRequest, "Invalid field"},
	invalidForm:       {http.StatusBadRequest, "Invalid POST form"},
	refreshWithValue:  {http.StatusBadRequest, "Value provided on refresh"},
	refreshWithoutTTL: {http.StatusBadRequest, "A TTL must be provided on refresh"},
	internalError:     {http.StatusInternalServerError, "Raft Internal Error"},
	indexCleared:      {http.StatusBadRequest, "The event in requested index is outdated and cleared"},
}

// keysError is the body of an error response of the keys API.
type keysError struct {
	Code    errorCode `json:"errorCode"`
	Message string    `json:"message"`
	Cause   string    `json:"cause,omitempty"`
	Index   int64     `json:"index"`
}

func (e *keysError) Error() string { return e.Message + " (" + e.Cause + ")" }

// newError returns an error. index is the revision of the keyspace, or 0 if the request was not valid.
func newError(code errorCode, cause string, index int64) error {
	return &keysError{Code: code, Message: errorResponses[code].message, Cause: cause, Index: index}
}

var errUnauthorized = newError(unauthorized, "Insufficient credentials", 0)

// toKeysError translates the errors of the store. Clients try another node after status 500, which
// is useless if the request itself is at fault.
func toKeysError(err error) *keysError {
	if e, ok := errors.AsType[*keysError](err); ok {
		return e
	}
	code := internalError
	switch {
	case errors.Is(err, mvcc.ErrLeaseTTLTooLarge):
		code = invalidTTL
	case errors.Is(err, mvcc.ErrRequestTooLarge), errors.Is(err, mvcc.ErrTooMuchWork):
		code = invalidField
	}
	return &keysError{Code: code, Message: errorResponses[code].message, Cause: err.Error()}
}

func writeKeysError(w http.ResponseWriter, err error) {
	e := toKeysError(err)
	w.Header().Set("X-Etcd-Index", strconv.FormatInt(e.Index, 10))
	writeJSON(w, errorResponses[e.Code].status, e)
}

// writeMessage writes an error in the format of the paths outside the keys API.
func writeMessage(w http.ResponseWriter, status int, message string) {
	writeJSON(w, status, map[string]string{"message": message})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(deadlineWriter{w}).Encode(body) // an error means that the client is gone
}
