package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/dynsec"
)

// securityFlags holds the flags for importing a dynamic-security.json.
type securityFlags struct {
	PasswordFile string `placeholder:"FILE" help:"For dynamic-security.json: the password file to create. Default: passwords."`
	ACLFile      string `name:"acl-file" placeholder:"FILE" help:"For dynamic-security.json: the ACL file to create. Default: acl.conf."`
}

// importSecurity converts a dynamic-security.json to a password file and an ACL file.
func (c *importCommand) importSecurity(file *io.SectionReader, stdout io.Writer) error {
	result, err := c.convertSecurity(file)
	if errors.Is(err, dynsec.ErrTooLarge) {
		err = fmt.Errorf("%w; store its users with rocketmqtt users import, and write aclFile with pattern lines", err)
	}
	if err != nil {
		return fmt.Errorf("%w\nnothing was imported", err)
	}

	passwords, acl := cmp.Or(c.PasswordFile, "passwords"), cmp.Or(c.ACLFile, "acl.conf")
	if passwords == acl {
		return usageError("--password-file and --acl-file must differ")
	}
	// The rules come first, so that an interruption cannot leave users without any restrictions.
	if err := c.createFiles([]string{acl, passwords}, [][]byte{result.ACL, result.Passwords}); err != nil {
		return err
	}
	var report transfer.Report
	for _, l := range result.LeftOut {
		report.LeaveOut(l.What, l.Name, l.Reason, 1)
	}
	if c.JSON {
		return json.NewEncoder(stdout).Encode(map[string]any{
			"users": result.Users, "passwordFile": passwords, "aclFile": acl, "leftOut": report.LeftOut,
		})
	}
	summary := fmt.Sprintf("wrote %s to %s and their rules to %s\nuse them with --set passwordFile=%[2]s --set aclFile=%[3]s",
		countOf(int64(result.Users), "user"), passwords, acl)
	if c.DryRun {
		summary = "the file contains " + countOf(int64(result.Users), "user")
	}
	_, err = io.WriteString(stdout, summary+"\n"+formatLeftOut(&report))
	return err
}

func (c *importCommand) convertSecurity(file *io.SectionReader) (*dynsec.Result, error) {
	if file.Size() > dynsec.MaxBytes {
		return nil, fmt.Errorf("%s: %w: it has more than %d MiB", c.File, dynsec.ErrTooLarge, dynsec.MaxBytes>>20)
	}
	text := make([]byte, file.Size())
	_, err := io.ReadFull(rewound(file), text)
	if err == nil {
		text, err = textfile.Decode(c.File, text)
	}
	if err != nil {
		return nil, err
	}

	result, err := dynsec.Convert(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.File, err)
	}
	return result, nil
}

// createFiles writes the files, unless one of them exists with other contents.
func (c *importCommand) createFiles(paths []string, contents [][]byte) error {
	if c.DryRun {
		return nil
	}
	for i, path := range paths {
		old, err := textfile.Read(path, int64(len(contents[i])))
		if errors.Is(err, textfile.ErrTooLarge) || (len(old) > 0 && !bytes.Equal(old, contents[i])) {
			return fmt.Errorf(
				"%s exists, and nothing was imported; move it away, or choose other names with --password-file and --acl-file", path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for i, path := range paths {
		if err := replaceFile(path, contents[i]); err != nil {
			return err
		}
	}
	return nil
}
