# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 3.22)
project(klock VERSION 0.8.0 LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

# A run executes most of its code only once, so small code is fast code. A packager's own choice stands.
if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES AND NOT CMAKE_CXX_FLAGS MATCHES "(^| )-O")
  set_property(CACHE CMAKE_BUILD_TYPE PROPERTY VALUE MinSizeRel)
endif()

# Most of the time that a file takes goes into headers and templates which its neighbours need too.
option(CMAKE_UNITY_BUILD "Compile the files of a module together" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)

option(KLOCK_DEV "Warnings are errors" OFF)
option(BUILD_TESTING "Build all tests, which need GoogleTest; otherwise there is only a smoke test" ${KLOCK_DEV})
set(KLOCK_STATIC OFF CACHE STRING "Link every library into the binary: ON, OFF or IF_POSSIBLE")
set(KLOCK_SANITIZE "" CACHE STRING "Value for -fsanitize=, for example address,undefined")

include(src/cmake/Libraries.cmake)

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
  add_compile_options(-fstack-protector-strong)
  if(NOT CMAKE_CXX_FLAGS MATCHES _FORTIFY_SOURCE)  # A packager may ask for a higher level.
    add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
  endif()
  add_link_options(LINKER:-z,relro,-z,now,-z,noexecstack)
endif()

# The tests start klock many thousand times, and each start pays for relocations.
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
if(KLOCK_STATIC OR KLOCK_DEV)
  include(src/cmake/Static.cmake)
endif()

enable_testing()
add_test(NAME smoke COMMAND ${PROJECT_SOURCE_DIR}/tests/smoke $<TARGET_FILE:klock>)
set_tests_properties(smoke PROPERTIES LABELS smoke TIMEOUT 120)
if(BUILD_TESTING)
  add_subdirectory(tests)
endif()

install(TARGETS klock RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES completions/klock.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME klock)
install(FILES completions/_klock DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions COMPONENT zsh)
install(FILES completions/klock.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
include(packaging/cpack.cmake)
