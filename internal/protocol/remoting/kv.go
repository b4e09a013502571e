package remoting

import (
	"context"
	"errors"
	"fmt"
)

// KV reads a key from the name servers (class KVConfigManager). It returns ErrNotFound if the key
// does not exist.
func (c *Client) KV(ctx context.Context, namespace, key string) (string, error) {
	r, err := c.invokeNamesrv(ctx, func(cmd *command) {
		cmd.code = codeGetKV
		cmd.str("namespace", namespace)
		cmd.str("key", key)
	})
	if err != nil {
		return "", wrapKV("get", namespace, key, asNotFound(err, ErrNotFound))
	}
	return string(r.ext.get("value")), nil
}

// ListKV returns all keys and values of a namespace. It returns ErrNotFound if the namespace does
// not exist.
func (c *Client) ListKV(ctx context.Context, namespace string) (map[string]string, error) {
	r, err := c.invokeNamesrv(ctx, func(cmd *command) {
		cmd.code = codeListKV
		cmd.str("namespace", namespace)
	})
	if err != nil {
		return nil, wrapKV("list", namespace, "*", asNotFound(err, ErrNotFound))
	}
	table, err := decodeTable(r.body)
	return table, wrapKV("list", namespace, "*", err)
}

// decodeTable decodes class KVTable.
func decodeTable(body []byte) (map[string]string, error) {
	var j struct {
		Table map[string]string `json:"table"`
	}
	err := unmarshal(body, &j)
	return j.Table, err
}

// asNotFound adds the given sentinel error to err if err is a response with CodeQueryNotFound.
// Other errors are returned unchanged.
func asNotFound(err, meaning error) error {
	var r *ResponseError
	if errors.As(err, &r) && r.Code == CodeQueryNotFound {
		return fmt.Errorf("%w: %w", meaning, err)
	}
	return err
}

func wrapKV(what, namespace, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s key %q of namespace %q: %w", what, key, namespace, err)
}
