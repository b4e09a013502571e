package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"
)

// ScramSHA256 is the MQTT 5 authentication method that lets users of a password file authenticate
// without sending their password [RFC 7677].
const ScramSHA256 = "SCRAM-SHA-256"

// minScramIterations is the minimum iteration count that clients require [RFC 7677, 4].
const minScramIterations = 4096

// HashScram returns the hash part of a name:hash line for a user who can authenticate with either
// ScramSHA256 or the plain password. It uses PostgreSQL's format,
// SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey.
func HashScram(password string, iterations int) (string, error) {
	if iterations < minScramIterations || iterations > maxIterations {
		return "", fmt.Errorf("%d iterations: want %d to %d", iterations, minScramIterations, maxIterations)
	}
	salt := randomKey()
	keys, err := scramKeys([]byte(password), salt[:16], iterations)
	if err != nil {
		return "", err
	}
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s$%d:%s$%s:%s", ScramSHA256, iterations, b64(salt[:16]), b64(keys.StoredKey), b64(keys.ServerKey)), nil
}

// scramKeys derives the keys that a server stores for a password. As in PostgreSQL, a password that
// SASLprep cannot normalize is used unchanged.
func scramKeys(password, salt []byte, iterations int) (scram.StoredCredentials, error) {
	client, err := scram.SHA256.NewClient("", string(password), "")
	if err != nil {
		client, err = scram.SHA256.NewClientUnprepped("", string(password), "")
		if err != nil {
			return scram.StoredCredentials{}, err
		}
	}
	return client.GetStoredCredentialsWithError(scram.KeyFactors{Salt: string(salt), Iters: iterations})
}

// parseScram parses a hash that HashScram wrote.
func parseScram(s string) (*hash, error) {
	cost, keys, hasKeys := strings.Cut(strings.TrimPrefix(s, ScramSHA256+"$"), "$")
	count, salt, hasSalt := strings.Cut(cost, ":")
	stored, server, hasServerKey := strings.Cut(keys, ":")
	isComplete := hasKeys && hasSalt && hasServerKey
	n, err := strconv.Atoi(count)
	if !isComplete || err != nil || n < minScramIterations {
		return nil, errMalformed
	}
	if n > maxIterations {
		return nil, tooManyIterations(n)
	}

	h, err := withSum(&hash{kind: scramHash, iterations: n}, base64.StdEncoding, []string{salt, stored}, sha256.Size)
	if err != nil {
		return nil, err
	}
	h.serverKey, err = base64.StdEncoding.Strict().DecodeString(server)
	if err != nil || len(h.serverKey) != sha256.Size {
		return nil, errMalformed
	}
	return h, nil
}

func (h *hash) credentials() scram.StoredCredentials {
	return scram.StoredCredentials{
		KeyFactors: scram.KeyFactors{Salt: string(h.salt), Iters: h.iterations}, StoredKey: h.sum, ServerKey: h.serverKey,
	}
}

// ScramName returns the unverified user name in a client's first SCRAM message, such as
// "n,,n=ann,r=nonce", or "" if it has none.
func ScramName(first []byte) string {
	fields := strings.SplitN(string(first), ",", 4)
	if len(fields) < 4 {
		return ""
	}
	return strings.TrimPrefix(fields[2], "n=")
}

// Begin implements Exchanger.
func (f *PasswordFile) Begin(method string, r *Request) Exchange {
	return beginScram(method, r, f.nonce, f)
}

func (f *PasswordFile) scramUser(name string) (*hash, Identity, Result) {
	// A reload may have removed the user since the call of Has.
	if u := f.current.Load().users[name]; u != nil && u.hash().kind == scramHash {
		return u.hash(), u.identity(), Allowed
	}
	return nil, Identity{}, NoScram
}

func (f *PasswordFile) scramDecoy(name string) scram.StoredCredentials {
	return f.decoyCredentials(f.current.Load(), name)
}

func (u *Users) scramDecoy(name string) scram.StoredCredentials {
	return u.decoyCredentials(&Passwords{}, name)
}

// beginScram starts an exchange with the first method that has the user, or returns nil.
func beginScram(method string, r *Request, nonce func() string, methods ...passwordMethod) Exchange {
	if method != ScramSHA256 || len(methods) == 0 {
		return nil
	}
	e := &scramExchange{connectName: r.Username, hasConnectName: r.Username != "", result: WrongProof}
	server, err := scram.SHA256.NewServer(func(name string) (scram.StoredCredentials, error) {
		e.name = name
		decoy := methods[0].scramDecoy(name)
		if i := slices.IndexFunc(methods, func(m passwordMethod) bool { return m.Has(name) }); i >= 0 {
			var h *hash
			h, e.who, e.result = methods[i].scramUser(name)
			if h != nil {
				return h.credentials(), nil
			}
		} else if slices.ContainsFunc(methods, func(m passwordMethod) bool { return hasDeleted(m, name) }) {
			e.who.Err = ErrUserDeleted
		}
		return decoy, nil
	})
	if err != nil {
		return nil
	}
	if nonce != nil {
		server.WithNonceGenerator(nonce)
	}
	e.conversation = server.NewConversation()
	return e
}

func hasDeleted(m passwordMethod, name string) bool {
	u, ok := m.(*Users)
	return ok && u.isDeleted(name)
}

// decoyCredentials returns fake credentials for a user who does not exist or has no SCRAM hash. No
// password matches them. To look real, they use the iteration count of an existing user and are the
// same on every attempt, even after a restart.
func (v *verifier) decoyCredentials(p *Passwords, name string) scram.StoredCredentials {
	key, cost := v.key[:], minScramIterations
	if len(p.scram) > 0 {
		key = p.scram[0].hash().serverKey
	}
	make32 := func(what string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(what + "\n" + name))
		return mac.Sum(nil)
	}
	salt := make32("salt")
	if n := len(p.scram); n > 0 {
		cost = p.scram[binary.BigEndian.Uint64(salt[16:])%uint64(n)].hash().iterations
	}
	return scram.StoredCredentials{
		KeyFactors: scram.KeyFactors{Salt: string(salt[:16]), Iters: cost}, StoredKey: make32("stored"), ServerKey: make32("server"),
	}
}

// scramExchange is one SCRAM authentication, which consists of two client messages and a reply to
// each.
type scramExchange struct {
	conversation   *scram.ServerConversation
	connectName    string // the user name in the CONNECT
	hasConnectName bool
	name           string // the user name in the client's first message
	who            Identity
	result         Result // if the proof is right
}

// Step implements Exchange.
func (e *scramExchange) Step(data []byte) (answer []byte, who Identity, result Result) {
	reply, err := e.conversation.Step(string(data))
	who.ClaimedUser = e.name

	// No proof should match a decoy. If one did, e.result would still refuse the client.
	isProven := err == nil && e.conversation.Valid() && e.result == Allowed
	switch {
	case err == nil && !e.conversation.Done():
		return []byte(reply), who, Continues
	case isProven:
		// The client must not believe that it acts as a user whose password it has not proven.
		authzID := e.conversation.AuthzID()
		namesAnotherUser := (e.hasConnectName && e.connectName != e.name) || (authzID != "" && authzID != e.name)
		if namesAnotherUser {
			who.Err = errors.New("the user name in the CONNECT or the SCRAM authzid differs from the SCRAM user")
			return nil, who, WrongProof
		}
		return []byte(reply), e.who, Allowed
	case e.name == "":
		who.Err = errors.New("the client's first message is not valid SCRAM")
	case e.result != Allowed:
		who.Err = e.who.Err
		return nil, who, e.result
	}
	return nil, who, WrongProof
}
