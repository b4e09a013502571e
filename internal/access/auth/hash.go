package auth

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/crypto/argon2"
)

// hash is what a password file has of a password, in one of the forms that mosquitto's tools write:
//
//	$6$salt$sum                           SHA-512 of the password and the salt, once
//	$7$iterations$salt$sum                PBKDF2 with HMAC-SHA-512
//	$argon2id$v=19$m=KiB,t=n,p=n$salt$sum argon2id, Base64 without padding
//
// or in the one of HashScram.
type hash struct {
	kind       hashKind
	iterations int    // of pbkdf2Hash and scramHash
	memory     uint32 // of argonHash, in KiB
	time       uint32 // of argonHash
	threads    uint8  // of argonHash
	salt, sum  []byte
	serverKey  []byte // of scramHash
}

type hashKind byte

const (
	shaHash hashKind = iota
	pbkdf2Hash
	argonHash
	scramHash // sum is the StoredKey
)

// Limits of what one check may cost, about a second of a processor and 256 MiB: whoever writes the file must not stop the broker by mistake.
const (
	mostIterations = 1_000_000
	mostMemory     = 256 << 10 // KiB
	mostTime       = 16
	mostThreads    = 16
	leastSalt      = 8
	mostSalt       = 64
	leastSum       = 16 // of argon2id; the others have 64 bytes
	mostSum        = 64
)

// HashPassword returns what a password file has behind the name and the colon: PBKDF2, which every mosquitto since 2.0 reads too. 10,000 iterations
// take about 15 ms of a processor.
func HashPassword(password string, iterations int) (string, error) {
	if iterations < 1 || iterations > mostIterations {
		return "", fmt.Errorf("%d iterations: want 1 to %d", iterations, mostIterations)
	}
	const saltSize = 12 // mosquitto 2.0 takes no other
	h := hash{kind: pbkdf2Hash, iterations: iterations, salt: make([]byte, saltSize)}
	_, _ = rand.Read(h.salt) // never fails
	sum, err := h.compute([]byte(password), sha512.Size)
	if err != nil {
		return "", err
	}
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("$7$%d$%s$%s", h.iterations, b64(h.salt), b64(sum)), nil
}

// fits reports whether password is the one that h was made of.
func (h *hash) fits(password []byte) bool {
	sum, err := h.compute(password, len(h.sum))
	return err == nil && subtle.ConstantTimeCompare(sum, h.sum) == 1
}

func (h *hash) compute(password []byte, length int) ([]byte, error) {
	switch h.kind {
	case shaHash:
		d := sha512.New()
		d.Write(password)
		d.Write(h.salt)
		return d.Sum(nil), nil
	case pbkdf2Hash:
		return pbkdf2.Key(sha512.New, string(password), h.salt, h.iterations, length)
	case scramHash:
		keys, err := scramKeys(password, h.salt, h.iterations)
		return keys.StoredKey, err
	}
	return argon2.IDKey(password, h.salt, h.time, h.memory, h.threads, uint32(length)), nil
}

var (
	errPlain   = errors.New("the password is not hashed: mosquitto_passwd -U FILE hashes those of a whole file, rocketmqtt passwd FILE USER sets a new one")
	errDamaged = errors.New("the hash is damaged")
)

// parseHash reads what stands behind the name and the colon.
func parseHash(s string) (*hash, error) {
	parts := strings.Split(s, "$")
	switch {
	case strings.HasPrefix(s, "$6$") && len(parts) == 4:
		return withSum(&hash{kind: shaHash}, base64.StdEncoding, parts[2:], sha512.Size)
	case strings.HasPrefix(s, "$7$") && len(parts) == 5:
		n, err := strconv.Atoi(parts[2])
		if err != nil || n < 1 {
			return nil, errDamaged
		}
		if n > mostIterations {
			return nil, tooManyIterations(n)
		}
		return withSum(&hash{kind: pbkdf2Hash, iterations: n}, base64.StdEncoding, parts[3:], sha512.Size)
	case strings.HasPrefix(s, "$argon2id$") && len(parts) == 6:
		return parseArgon(parts)
	case strings.HasPrefix(s, ScramSHA256+"$"):
		return parseScram(s)
	case strings.HasPrefix(s, "$6$"), strings.HasPrefix(s, "$7$"), strings.HasPrefix(s, "$argon2id$"):
		return nil, errDamaged
	case strings.HasPrefix(s, "$"), strings.HasPrefix(s, "PBKDF2$"):
		return nil, errors.New("a hash of another program, which is not understood: rocketmqtt passwd FILE USER sets a new password")
	}
	return nil, errPlain
}

func tooManyIterations(n int) error {
	return fmt.Errorf("checking the password takes %d iterations, %d are allowed", n, mostIterations)
}

func parseArgon(parts []string) (*hash, error) {
	h := &hash{kind: argonHash}
	if parts[2] != "v=19" {
		return nil, errors.New("a version of argon2id that is not understood: only v=19 is")
	}
	cost := strings.Split(parts[3], ",")
	if len(cost) != 3 {
		return nil, errDamaged
	}
	var n [3]uint64
	for i, name := range []string{"m=", "t=", "p="} {
		digits, ok := strings.CutPrefix(cost[i], name)
		v, err := strconv.ParseUint(digits, 10, 32)
		if !ok || err != nil || v < 1 {
			return nil, errDamaged
		}
		n[i] = v
	}
	if n[0] > mostMemory || n[1] > mostTime || n[2] > mostThreads {
		return nil, fmt.Errorf("checking the password costs %s, allowed are m=%d,t=%d,p=%d", parts[3], mostMemory, mostTime, mostThreads)
	}
	h.memory, h.time, h.threads = uint32(n[0]), uint32(n[1]), uint8(n[2])
	return withSum(h, base64.RawStdEncoding, parts[4:], 0)
}

// withSum reads salt and sum. length is that of the sum in bytes; 0: it may vary.
func withSum(h *hash, b64 *base64.Encoding, parts []string, length int) (*hash, error) {
	salt, err := b64.Strict().DecodeString(parts[0])
	if err != nil || len(salt) < leastSalt || len(salt) > mostSalt {
		return nil, errDamaged
	}
	sum, err := b64.Strict().DecodeString(parts[1])
	if err != nil || length != 0 && len(sum) != length || len(sum) < leastSum || len(sum) > mostSum {
		return nil, errDamaged
	}
	h.salt, h.sum = salt, sum
	return h, nil
}
