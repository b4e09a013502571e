//go:build !race || bulk

package dynsec

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestEntriesAreLimited(t *testing.T) {
	// The repeated name and the invalid byte must not end the count, because the parser takes both.
	list := func(n int) []byte {
		return []byte("{\"a\":\"\xff\",\"a\":[]," + `"clients":[` + strings.Repeat("0,", n-1) + "{}]}")
	}
	if err := checkEntries(list(maxEntries)); err != nil {
		t.Error(err)
	}
	if _, err := Convert(list(maxEntries + 1)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func TestACLFileIsLimited(t *testing.T) {
	const topicBytes = 60_000
	var clients []string
	for i := range maxACLBytes/topicBytes + 1 {
		clients = append(clients, fmt.Sprintf(`{"username":"u%d","roles":[{"rolename":"r"}]}`, i))
	}
	text := fmt.Sprintf(`{"clients":[%s],"roles":[{"rolename":"r","acls":[{"acltype":"publishClientSend","topic":%q,"allow":true}]}]}`,
		strings.Join(clients, ","), strings.Repeat("a", topicBytes))
	if _, err := Convert([]byte(text)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}
