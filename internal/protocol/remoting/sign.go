package remoting

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"hash"
	"strconv"
	"sync"
)

// signer signs requests in the same way as class AclClientRPCHook. It adds AccessKey and
// SecurityToken as fields, and computes an HMAC-SHA1 over the values of all fields, sorted by name,
// followed by the body. The result is added in base64 as the field Signature. 4.x and 5.x brokers
// verify the same signature. A signer is safe for concurrent use.
type signer struct {
	cred Credentials
	pool sync.Pool // of *signing
}

// signing is the scratch state for computing one signature.
type signing struct {
	mac    hash.Hash
	values []byte
	sum    []byte
}

func newSigner(c Credentials) *signer {
	s := &signer{cred: c}
	s.pool.New = func() any { return &signing{mac: hmac.New(sha1.New, []byte(c.SecretKey))} }
	return s
}

// sign adds the signature fields. c must not be modified afterward.
func (s *signer) sign(c *command) {
	c.str("AccessKey", s.cred.AccessKey)
	if s.cred.SecurityToken != "" {
		c.str("SecurityToken", s.cred.SecurityToken)
	}
	w := s.pool.Get().(*signing)
	w.values = appendValues(w.values[:0], c)
	w.mac.Reset()
	w.mac.Write(w.values)
	w.mac.Write(c.body)
	w.sum = w.mac.Sum(w.sum[:0])
	c.str("Signature", base64.StdEncoding.EncodeToString(w.sum))
	s.pool.Put(w)
}

// appendValues appends the values of the fields, sorted by field name.
func appendValues(dst []byte, c *command) []byte {
	var order [maxFields]uint8
	for i := range c.n {
		j := i
		for ; j > 0 && c.fields[order[j-1]].name > c.fields[i].name; j-- {
			order[j] = order[j-1]
		}
		order[j] = uint8(i)
	}
	for _, i := range order[:c.n] {
		if f := &c.fields[i]; f.isNum {
			dst = strconv.AppendInt(dst, f.num, 10)
		} else {
			dst = append(dst, f.text...)
		}
	}
	return dst
}
