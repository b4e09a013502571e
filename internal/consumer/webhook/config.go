// Package webhook is the consumer that posts its messages to an HTTP server.
package webhook

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// lanes is the number of requests that a webhook can have in flight.
const lanes = 16

// Config holds the settings of a webhook.
type Config struct {
	Name         string
	URL          string
	Filters      []string
	Keys         [][]byte // each signs every request
	Header       http.Header
	Format       string
	BatchSize    int // above 1, every body is an array, or lines in FormatRaw
	DropRejected bool

	CAFile, CertFile, KeyFile string
}

// TLSFiles returns the files for an https URL, under the names of their keys.
func (w *Config) TLSFiles() *certs.Files {
	return &certs.Files{
		CAFile: certs.Source{Name: "caFile", Path: w.CAFile},
		Cert:   certs.Source{Name: "certFile", Path: w.CertFile}, Key: certs.Source{Name: "keyFile", Path: w.KeyFile},
	}
}

// Address returns the part of the URL that may be shown, or why the URL is invalid.
func (w *Config) Address() (string, error) {
	u, err := url.Parse(w.URL)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || u.User != nil {
		return "", errors.New("want an http or https URL without a user; credentials belong in the headers")
	}
	return redact.Origin(w.URL), nil
}

// Describe implements consumer.Spec.
func (w *Config) Describe() consumer.Description {
	// The window lets each lane fill its next batch while a request is in flight. It is stored with
	// the session's progress, so it must stay small.
	const minWindow, maxWindow = 256, 2048
	o := session.ConsumerOptions{
		Name: store.WebhookPrefix + w.Name, Filters: map[string]byte{}, Expiry: math.MaxUint32,
		Window: min(max(2*lanes*w.BatchSize, minWindow), maxWindow), WantsStoredAt: true,
	}
	for _, filter := range w.Filters {
		o.Filters[filter] = 1
	}
	address, _ := w.Address() // already validated
	return consumer.Description{ConsumerOptions: o, Topics: w.Filters, Address: address, Sockets: lanes, FirstState: consumer.Idle}
}

// ParseSecrets returns the keys of comma-separated Standard Webhooks secrets.
func ParseSecrets(text string) (keys [][]byte, err error) {
	const minKey = 24 // bytes, as the specification requires
	for secret := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		if err != nil || len(key) < minKey {
			return nil, errors.New("want whsec_ followed by at least 24 random bytes in base64, as from openssl rand -base64 32")
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// ParseHeaders parses lines of the form "Name: value". Its errors do not quote the values, which
// may be secret.
func ParseHeaders(lines []string) (http.Header, error) {
	own := []string{headerID, headerTimestamp, headerSignature, "Content-Length", "Transfer-Encoding", "Connection"}
	h := http.Header{}
	for i, line := range lines {
		name, value, found := strings.Cut(line, ":")
		name, value = http.CanonicalHeaderKey(strings.TrimSpace(name)), strings.TrimSpace(value)
		if !found || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("header %d does not have the form Name: value", i+1)
		}
		if slices.Contains(own, name) {
			return nil, fmt.Errorf("the broker sets %s itself", name)
		}
		h.Add(name, value)
	}
	return h, nil
}
