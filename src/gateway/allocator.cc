// RocksDB allocates with C++'s `new`: this makes it mimalloc's, like everything of ours. The system's allocator keeps
// an arena for each thread, most of which never goes back. `malloc` itself stays the system's, because libraries that
// are loaded before `main` may need it before mimalloc is ready.
#include <mimalloc-new-delete.h>
