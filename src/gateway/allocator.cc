// RocksDB allocates with C++'s `new`: this makes it mimalloc's, like everything of ours. The system's allocator keeps
// an arena for each thread, most of which never goes back. `malloc` itself stays the system's, because libraries that
// are loaded before `main` may need it before mimalloc is ready.
// A prebuilt RocksDB passes the results of `new` to the system's `malloc_usable_size`, so it needs the system's `new`.
#include <mimalloc.h>
#ifndef PREBUILT_ROCKSDB
#include <mimalloc-new-delete.h>
#endif

#ifdef __linux__
#include <sys/prctl.h>

// With transparent huge pages, touching one byte makes 2 MiB resident, and the kernel refills freed ranges to form new
// huge pages. Resident memory would not follow the memory budget (ADR 0047). `MIMALLOC_ALLOW_THP=1` enables them.
__attribute__((constructor)) static void disable_transparent_huge_pages() {
  mi_option_set_default(mi_option_allow_thp, 0);
  if (!mi_option_is_enabled(mi_option_allow_thp)) {
    prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
  }
}
#endif

#ifdef __GLIBC__
#include <malloc.h>

// Once glibc has freed a large block, it serves blocks of that size from its per-thread arenas, each of which then keeps up
// to 64 MiB. With a fixed threshold, large blocks get their own mapping and are returned when they are freed.
__attribute__((constructor)) static void return_large_blocks() {
  mallopt(M_MMAP_THRESHOLD, 512 << 10);
  mallopt(M_TRIM_THRESHOLD, 4 << 20);
}
#endif
