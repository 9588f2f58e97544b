/* HAS_ASAN is 1 in a build with AddressSanitizer, and 0 in any other. */
#ifndef CAIRN_BASE_ASAN_H
#define CAIRN_BASE_ASAN_H

#if defined(__SANITIZE_ADDRESS__)
#define HAS_ASAN 1
#elif defined(__has_feature)
#define HAS_ASAN __has_feature(address_sanitizer)
#else
#define HAS_ASAN 0
#endif

#endif
