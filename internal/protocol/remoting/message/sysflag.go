package message

// SysFlag holds the system flags of a message (org.apache.rocketmq.common.sysflag.MessageSysFlag).
type SysFlag int32

// The bits of a SysFlag.
const (
	Compressed     SysFlag = 1 << 0 // the body is compressed; Compression returns the type
	MultiTags      SysFlag = 1 << 1
	Transaction    SysFlag = 3 << 2 // mask: 0 none, 1 prepared, 2 committed, 3 rolled back
	BornHostV6     SysFlag = 1 << 4
	StoreHostV6    SysFlag = 1 << 5
	NeedUnwrap     SysFlag = 1 << 6 // together with InnerBatch: consumers must unwrap the body
	InnerBatch     SysFlag = 1 << 7 // the body is a batch that takes a single entry in its queue
	compressionBit         = 8      // position of the three-bit compression type
)

// Compression is the compression type of a body
// (org.apache.rocketmq.common.compression.CompressionType).
type Compression uint8

// The known compression types. 0 also means zlib, because versions before 5.0 supported only zlib
// and did not record a type.
const (
	LZ4  Compression = 1 // the LZ4 frame format
	Zstd Compression = 2
	Zlib Compression = 3
)

// Compression returns the compression type of the body, which is only meaningful if Compressed is
// set. The result may be an unknown type.
func (f SysFlag) Compression() Compression {
	if c := Compression(f>>compressionBit) & 7; c != 0 {
		return c
	}
	return Zlib
}

// Wrapped reports whether the body is a batch that the consumer must split (see Message.Unwrap). As
// in Java's PullAPIWrapper.processPullResult, both flags must be set. With only InnerBatch, the
// broker splits the batch.
func (f SysFlag) Wrapped() bool {
	const both = InnerBatch | NeedUnwrap
	return f&both == both
}
