# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 3.25)
project(klock VERSION 0.2.0 LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

# Most of the time that a file takes goes into headers and templates which its neighbours need too.
option(CMAKE_UNITY_BUILD "Compile the files of a room together" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)

option(KLOCK_DEV "Warnings are errors" OFF)
option(KLOCK_STATIC "Link every library into the binary" OFF)
set(KLOCK_SANITIZE "" CACHE STRING "Value for -fsanitize=, for example address,undefined")

find_package(PkgConfig REQUIRED)
find_package(CLI11 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(tomlplusplus QUIET)
find_package(Threads REQUIRED)
# The tests start klock many thousand times, and a start pays for what is linked dynamically. libpq and klock must use
# the same copy of OpenSSL.
include(src/cmake/Libpq.cmake)
if(KLOCK_STATIC_LIBPQ)
  set(OPENSSL_USE_STATIC_LIBS ON)
endif()
find_package(OpenSSL 3.0 REQUIRED)
pkg_check_modules(hiredis REQUIRED IMPORTED_TARGET hiredis)
pkg_check_modules(libmd REQUIRED IMPORTED_TARGET libmd)
pkg_check_modules(libutf8proc REQUIRED IMPORTED_TARGET libutf8proc)

add_compile_options(-fno-plt)
# Looking for what to warn of takes a tenth of the compiler's time, which only developers should spend.
if(KLOCK_DEV)
  add_compile_options(-Werror -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion -Wnon-virtual-dtor
                      -Wold-style-cast -Wcast-qual -Wformat=2)
  add_compile_options($<$<CXX_COMPILER_ID:GNU>:-Wno-restrict>)  # GCC 12 warns about its own std::string (GCC bug 105329)
  add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wthread-safety>)
endif()
# GCC spends a tenth of its time on collecting garbage, to save memory that most machines can spare.
cmake_host_system_information(RESULT megabytes QUERY TOTAL_PHYSICAL_MEMORY)
cmake_host_system_information(RESULT processors QUERY NUMBER_OF_LOGICAL_CORES)
math(EXPR megabytes_each "${megabytes} / (${processors} + 2)")  # as many compilers as Ninja starts
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND megabytes_each GREATER 1500)
  add_compile_options(--param=ggc-min-heapsize=1000000)
endif()
if(KLOCK_SANITIZE)
  # Not vptr: it wants descriptors, and some tests leave none.
  add_compile_options(-fsanitize=${KLOCK_SANITIZE} -fno-sanitize=vptr -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${KLOCK_SANITIZE})
endif()
# The data for UBSan's messages is some 40 MB, which the leak check scans at each exit. A trap needs none, and ASan
# prints its stack.
if(KLOCK_SANITIZE STREQUAL "address,undefined")
  add_compile_options(-fsanitize-undefined-trap-on-error)
  add_link_options(-fsanitize-undefined-trap-on-error)
endif()

# klock parses what a network sends, often as root (tests/house/hardening.py).
if(NOT KLOCK_SANITIZE)
  add_compile_options(-fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
  add_link_options(LINKER:-z,relro,-z,now,-z,noexecstack)
endif()

# Relocations are paid at each start too.
if(KLOCK_DEV AND NOT KLOCK_SANITIZE MATCHES thread)
  add_link_options(-no-pie)
endif()
if(KLOCK_DEV AND NOT KLOCK_SANITIZE)
  add_link_options("$<$<LINK_LANGUAGE:CXX>:-static-libstdc++;-static-libgcc>")
endif()

include(GNUInstallDirs)
include(src/cmake/Precompiled.cmake)
include(src/cmake/Scripts.cmake)
include(src/cmake/Completions.cmake)
add_subdirectory(src)

include(CTest)
if(BUILD_TESTING)
  add_subdirectory(tests)
endif()

install(TARGETS klock RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES completions/klock.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME klock)
install(FILES completions/_klock DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions COMPONENT zsh)
install(FILES completions/klock.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
include(packaging/cpack.cmake)
