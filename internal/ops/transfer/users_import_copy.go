package transfer

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"fmt"
	"io"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
)

// MaxUsersFile is the size limit of a credential file in bytes. A million users in indented JSON
// need about half of it.
const MaxUsersFile = 512 << 20

// secretCopy is a temporary copy of an upload that may contain plaintext passwords. It is encrypted
// with a key that exists only in memory, because the blocks of a deleted file stay on the disk.
type secretCopy struct {
	file *os.File
	key  cipher.Block
}

func newSecretCopy(dir string) (*secretCopy, error) {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // never fails
	key, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	file, err := TempFile(dir)
	return &secretCopy{file: file, key: key}, err
}

// keystream can use a constant IV, because each key encrypts only one text.
func (c *secretCopy) keystream() cipher.Stream {
	return cipher.NewCTR(c.key, make([]byte, aes.BlockSize))
}

// fill writes the contents, unless they begin in an unknown format. It must be called only once.
func (c *secretCopy) fill(in io.Reader, budget Budget) error {
	limited := &io.LimitedReader{R: in, N: MaxUsersFile + 1}
	spool := &spoolWriter{file: c.file, budget: budget}
	encrypted := cipher.StreamWriter{S: c.keystream(), W: spool}
	err := userfile.CheckFormat(io.TeeReader(limited, encrypted))
	if err == nil {
		_, err = io.Copy(encrypted, limited)
	}
	if limited.N == 0 {
		return fmt.Errorf("%w: it is larger than %d MiB: split it", userfile.ErrInvalid, MaxUsersFile>>20)
	}
	return cmp.Or(spool.err, err)
}

func (c *secretCopy) open() io.Reader {
	return cipher.StreamReader{S: c.keystream(), R: io.NewSectionReader(c.file, 0, MaxUsersFile)}
}

func (c *secretCopy) close() { _ = c.file.Close() } // the contents are no longer needed
