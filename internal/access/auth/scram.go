package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"
)

// ScramSHA256 is the authentication method of MQTT 5 by which users of a password file can log in without sending their password [RFC 7677].
const ScramSHA256 = "SCRAM-SHA-256"

// leastScram is what clients demand at least [RFC 7677, 4].
const leastScram = 4096

// HashScram returns what a password file has behind the name and the colon for a user who may log in by ScramSHA256, and with the password too. It is the form that PostgreSQL
// keeps: SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey.
func HashScram(password string, iterations int) (string, error) {
	if iterations < leastScram || iterations > mostIterations {
		return "", fmt.Errorf("%d iterations: want %d to %d", iterations, leastScram, mostIterations)
	}
	salt := randomKey()
	keys, err := scramKeys([]byte(password), salt[:16], iterations)
	if err != nil {
		return "", err
	}
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s$%d:%s$%s:%s", ScramSHA256, iterations, b64(salt[:16]), b64(keys.StoredKey), b64(keys.ServerKey)), nil
}

// scramKeys are what a server keeps of a password. One that has no normal form counts as it is, as in PostgreSQL.
func scramKeys(password, salt []byte, iterations int) (scram.StoredCredentials, error) {
	client, err := scram.SHA256.NewClient("", string(password), "")
	if err != nil {
		if client, err = scram.SHA256.NewClientUnprepped("", string(password), ""); err != nil {
			return scram.StoredCredentials{}, err
		}
	}
	return client.GetStoredCredentialsWithError(scram.KeyFactors{Salt: string(salt), Iters: iterations})
}

// parseScram reads what HashScram writes.
func parseScram(s string) (*hash, error) {
	cost, keys, ok := strings.Cut(strings.TrimPrefix(s, ScramSHA256+"$"), "$")
	count, salt, ok1 := strings.Cut(cost, ":")
	stored, server, ok2 := strings.Cut(keys, ":")
	n, err := strconv.Atoi(count)
	if !ok || !ok1 || !ok2 || err != nil || n < leastScram {
		return nil, errDamaged
	}
	if n > mostIterations {
		return nil, tooManyIterations(n)
	}
	h, err := withSum(&hash{kind: scramHash, iterations: n}, base64.StdEncoding, []string{salt, stored}, sha256.Size)
	if err != nil {
		return nil, err
	}
	if h.serverKey, err = base64.StdEncoding.Strict().DecodeString(server); err != nil || len(h.serverKey) != sha256.Size {
		return nil, errDamaged
	}
	return h, nil
}

func (h *hash) credentials() scram.StoredCredentials {
	return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(h.salt), Iters: h.iterations}, StoredKey: h.sum, ServerKey: h.serverKey}
}

// Begin implements Exchanger.
func (f *PasswordFile) Begin(method string, r *Request) Exchange {
	if method != ScramSHA256 {
		return nil
	}
	e := &scramExchange{named: r.Username, hasName: r.Username != ""}
	server, err := scram.SHA256.NewServer(func(name string) (scram.StoredCredentials, error) {
		e.name = name
		users := f.now.Load()
		made := f.madeUp(users, name)
		if e.user = users.users[name]; e.user == nil || e.user.hash.kind != scramHash {
			return made, nil
		}
		return e.user.hash.credentials(), nil
	})
	if err != nil {
		return nil
	}
	if f.nonce != nil {
		server.WithNonceGenerator(f.nonce)
	}
	e.conversation = server.NewConversation()
	return e
}

// madeUp is what a user is asked for who is not there, or has no keys: the same each time, also after a restart, and with the cost that another user has. Nobody can prove that he
// has the password.
func (f *PasswordFile) madeUp(p *Passwords, name string) scram.StoredCredentials {
	key, cost := f.key[:], leastScram
	if len(p.scram) > 0 {
		key = p.scram[0].hash.serverKey
	}
	make32 := func(what string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(what + "\n" + name))
		return mac.Sum(nil)
	}
	salt := make32("salt")
	if n := len(p.scram); n > 0 {
		cost = p.scram[binary.BigEndian.Uint64(salt[16:])%uint64(n)].hash.iterations
	}
	return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(salt[:16]), Iters: cost}, StoredKey: make32("stored"), ServerKey: make32("server")}
}

// scramExchange is one login by SCRAM: two messages of the client, and an answer to each.
type scramExchange struct {
	conversation *scram.ServerConversation
	named        string // by CONNECT
	hasName      bool
	name         string // by the client's first message
	user         *user  // nil: there is none
}

// Step implements Exchange.
func (e *scramExchange) Step(data []byte) (answer []byte, who Identity, result Result) {
	said, err := e.conversation.Step(string(data))
	who.Claimed = e.name
	switch {
	case err == nil && !e.conversation.Done():
		return []byte(said), who, Continues
	case err == nil && e.conversation.Valid() && e.user != nil && e.user.hash.kind == scramHash:
		if e.hasName && e.named != e.name || e.conversation.AuthzID() != "" && e.conversation.AuthzID() != e.name {
			who.Fault = errors.New("CONNECT, or the exchange itself, names another user")
			return nil, who, WrongProof
		}
		return []byte(said), e.user.identity(), Allowed
	case e.user != nil && e.user.hash.kind != scramHash:
		return nil, who, NoScram
	case e.name == "":
		who.Fault = errors.New("its first message is none of SCRAM")
	}
	return nil, who, WrongProof
}
